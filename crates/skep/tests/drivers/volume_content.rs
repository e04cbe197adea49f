//! Volumes that have to be mounted before their content can be reached: the first fill, and `docker cp`.

use skep_testkit::Host;

use super::{TestPlugin, docker, one_host};

/// Copies a file into a volume and out of it, through a container that is not running.
fn copy_through_stopped_container(host: &Host, volume: &str) {
    let (sent, received) = (host.dir.join("dump.sql"), host.dir.join("received"));
    std::fs::write(&sent, volume).unwrap();
    let id = docker(host, &format!("create -v {volume}:/tmp small:1 true")).ok();
    docker(host, &format!("cp {} {id}:/tmp/", sent.display())).ok();
    assert_eq!(docker(host, &format!("diff {id}")).ok(), "", "{volume}");
    let read = format!("run --rm --network none -v {volume}:/v small:1 cat /v/dump.sql");
    assert_eq!(docker(host, &read).ok(), volume);
    docker(
        host,
        &format!("cp {id}:/tmp/dump.sql {}", received.display()),
    )
    .ok();
    assert_eq!(std::fs::read_to_string(received).unwrap(), volume);
    docker(host, &format!("rm {id}")).ok();
}

#[test]
fn an_empty_volume_is_filled_from_the_image_and_unmounted() {
    let lab = one_host();
    let host = &lab.hosts[0];
    let plugin = TestPlugin::start(host, "volumes", "fs");
    docker(
        host,
        "run --rm --network none --volume-driver fs -v full:/etc -v empty:/tmp small:1 true",
    )
    .ok();
    assert_eq!(
        plugin.files("volumes/full"),
        ["group", "hostname", "hosts", "passwd", "resolv.conf"]
    );
    for volume in ["full", "empty"] {
        assert_eq!(plugin.files(&format!("mounts/{volume}")), [""; 0]);
    }

    docker(host, "volume create -d skep -o size=64m image").ok();
    let create = "create --network none -v image:/etc small:1 touch /etc/passwd /etc/new";
    let id = docker(host, create).ok();
    let data = host.data_root().join("volumes/image/_data");
    assert_eq!(std::fs::read_dir(data).unwrap().count(), 0, "unmounted");
    docker(host, &format!("start -a {id}")).ok();
}

#[test]
fn docker_cp_mounts_the_volumes_of_a_stopped_container() {
    let lab = one_host();
    let host = &lab.hosts[0];
    let plugin = TestPlugin::start(host, "volumes", "fs");
    docker(host, "volume create -d fs plugged").ok();
    std::fs::write(plugin.directory.join("volumes/plugged/old"), "").unwrap();
    copy_through_stopped_container(host, "plugged");
    assert_eq!(plugin.files("volumes/plugged"), ["dump.sql", "old"]);
    assert_eq!(plugin.files("mounts/plugged"), [""; 0]);

    let layers = ["lowerdir", "upperdir", "workdir"].map(|name| {
        let dir = host.dir.join(name);
        std::fs::create_dir(&dir).unwrap();
        format!("{name}={}", dir.display())
    });
    let options = format!(
        "-o type=overlay -o device=overlay -o o={}",
        layers.join(",")
    );
    docker(host, &format!("volume create {options} device")).ok();
    docker(host, "volume create -d skep -o size=64m image").ok();
    for volume in ["device", "image"] {
        copy_through_stopped_container(host, volume);
        let data = host.data_root().join("volumes").join(volume).join("_data");
        assert_eq!(
            std::fs::read_dir(data).unwrap().count(),
            0,
            "{volume} is unmounted"
        );
    }

    // A volume that cannot be mounted fails the copy, instead of leaving the file in the container's layer.
    docker(host, "volume create -o type=nosuchfs -o device=none broken").ok();
    docker(
        host,
        "create --name kept -v broken:/tmp:nocopy small:1 true",
    )
    .ok();
    let file = host.dir.join("dump.sql");
    docker(host, &format!("cp {} kept:/tmp/", file.display())).refused();
    let refused = docker(host, "cp kept:/tmp -").refused();
    assert!(refused.contains("error while mounting volume"), "{refused}");
    assert_eq!(docker(host, "diff kept").ok(), "");
}

#[test]
fn the_volume_driver_applies_to_anonymous_volumes_and_those_of_the_image() {
    let lab = one_host();
    let host = &lab.hosts[0];
    let plugin = TestPlugin::start(host, "volumes", "fs");
    docker(host, "create --name base -v /declared small:1 true").ok();
    docker(host, "commit base declares").ok();
    docker(
        host,
        "create --name kept --volume-driver fs -v /anonymous declares true",
    )
    .ok();
    let format = "{{range .Mounts}}{{.Destination}}={{.Driver}} {{end}}";
    let mounts = host.docker(&["inspect", "-f", format, "kept"]).ok();
    assert_eq!(mounts, "/anonymous=fs /declared=fs");
    assert_eq!(plugin.files("volumes").len(), 2);
    docker(host, "rm -v kept").ok();
    assert_eq!(plugin.files("volumes"), [""; 0]);
}
