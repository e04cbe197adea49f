//! Settings, images and volumes that are not where dockerd usually records them.

use crate::adopt::docker_host::DockerHost;

#[test]
fn flags_and_the_proxy_come_along_and_a_conflict_about_private_ports_blocks() {
    let mut host = DockerHost::prepared(
        &skep_testkit::dockerd().unwrap(),
        &[
            "--ip=127.0.0.1",
            "--host=tcp://127.0.0.1:2375",
            "--tls=false",
        ],
        |_| Some("export HTTPS_PROXY=http://127.0.0.1:3128".to_owned()),
    );
    host.lab.hosts[0].stop();
    host.lab.hosts[0].start_with(&["--ip=0.0.0.0"]).unwrap();
    let said = host.refusal(&[]);
    assert!(said.contains("ip=127.0.0.1 and skep has 0.0.0.0"), "{said}");
    host.lab.hosts[0].stop();
    host.lab.hosts[0].start().unwrap();
    let said = host.adopt(&[]);
    assert!(
        said.contains("https-proxy") && !said.contains(":3128"),
        "{said}"
    );
    assert!(said.contains("default-ulimit"), "{said}");
    let proxy = host.docker("-H tcp://127.0.0.1:2375 info -f {{.HTTPSProxy}}");
    assert_eq!(proxy, "http://127.0.0.1:3128\n");
    assert_eq!(
        host.script("run web -p 8080:80 >/dev/null; docker port web 80"),
        "127.0.0.1:8080\n"
    );
}

#[test]
fn the_administrators_firewall_rules_stay_and_dockerds_go() {
    let host = DockerHost::start(&skep_testkit::dockerd().unwrap(), &[]);
    let own = [
        "DOCKER-USER -i eth0 -o docker0 -j DROP",
        "FORWARD -i eth1 -o docker0 -j DROP",
    ];
    host.script("run web --restart always -p 8002:80");
    for rule in own {
        host.script(&format!("iptables -I {rule}"));
    }
    assert!(host.script("iptables-save").contains("MASQUERADE"));
    host.adopt(&[]);
    let rules = host.script("iptables-save");
    assert!(own.iter().all(|rule| rules.contains(rule)), "{rules}");
    assert!(
        !rules.contains("MASQUERADE") && !rules.contains(":DOCKER "),
        "{rules}"
    );
}

#[test]
fn a_missing_image_blocks_and_a_container_that_does_not_start_fails_the_command() {
    let dockerd = skep_testkit::newest_dockerd().expect("cargo xtask install fetches it");
    let host = DockerHost::start(&dockerd, &["--feature", "containerd-snapshotter=true"]);
    host.script("run base; docker commit base app; IMAGE=app run db; docker stop db; docker rmi -f $(docker images -q app)");
    let said = host.refusal(&["--dry-run"]);
    assert!(
        said.contains("no longer has the image of container db"),
        "{said}"
    );

    host.script("docker rm db; run lost; docker exec lost sh -c 'rm $(which sleep)'");
    host.script("docker run -d --stop-signal KILL -p 8080:80 box sh -c '[ ! -e /ran ] || sleep 5; touch /ran; httpd -f'");
    skep_testkit::eventually("it serves", || {
        let said = host.script("curl -si --noproxy '*' 127.0.0.1:8080 || true");
        said.contains("404").then_some(()).ok_or(said)
    });
    let said = host.refusal(&[]);
    assert!(said.contains("Container lost failed to start"), "{said}");
    let seconds = said
        .split_once("down for up to ")
        .unwrap()
        .1
        .split(' ')
        .next()
        .unwrap();
    assert!(seconds.parse::<f64>().unwrap() > 5.0, "{said}");
}

#[test]
fn unrecorded_and_anonymous_volumes_keep_their_data_there_and_back() {
    let host = DockerHost::prepared(&skep_testkit::dockerd().unwrap(), &[], |host| {
        let restored = host.at("docker/volumes/archive/_data");
        std::fs::create_dir_all(&restored).unwrap();
        std::fs::write(restored.join("file"), "restored").unwrap();
        None
    });
    host.adopt(&[]);
    let read = "run --rm -v archive:/a box cat /a/file";
    assert_eq!(host.skep(read).ok(), "restored");
    let run = "run -d --stop-signal KILL --name";
    host.skep(&format!(
        "{run} db --mount type=volume,dst=/data box sleep 9999"
    ))
    .ok();
    let db = host.skep("inspect -f {{.Id}} db").ok();
    host.skep(&format!(
        "{run} sidecar --network container:{db} box sleep 9999"
    ))
    .ok();
    host.skep("exec db touch /data/row").ok();
    host.script("docker volume create -d skep -o size=32m sized; docker run --rm -v part:/p box mkdir /p/sub");
    host.script("run part --mount src=part,dst=/p,volume-subpath=sub");
    let said = host.refusal(&["--undo"]);
    for named in ["sized has the driver skep", "part has a volume-subpath"] {
        assert!(said.contains(named) && !said.contains("Stopping"), "{said}");
    }
    host.script("docker rm -f part; docker volume rm sized");
    let said = host.adopt(&["--undo"]);
    assert!(!said.contains("Failed"), "{said}");
    assert_eq!(host.docker(read), "restored");
    host.docker("exec db ls /data/row");
    let namespace = |name: &str| host.docker(&format!("exec {name} readlink /proc/self/ns/net"));
    assert_eq!(namespace("sidecar"), namespace("db"));
}

#[test]
fn a_mount_that_dockerd_hides_blocks_the_migration() {
    let host = DockerHost::prepared(&skep_testkit::dockerd().unwrap(), &[], |host| {
        // dockerd does the second where mounts are not shared.
        host.script("mkdir -p docker/volumes; mount -t tmpfs disk docker/volumes; mount --bind docker docker");
        None
    });
    let said = host.refusal(&[]);
    assert!(said.contains("volumes would have other files"), "{said}");
}
