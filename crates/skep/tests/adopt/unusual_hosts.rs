//! Settings and volumes that are not where dockerd usually records them.

use crate::docker_host::DockerHost;

#[test]
fn private_ports_block_the_migration_and_other_lost_settings_are_named() {
    let mut host = DockerHost::prepared(
        &skep_testkit::dockerd().unwrap(),
        &[
            "--ip=127.0.0.1",
            "--host=tcp://127.0.0.1:2375",
            "--tls=false",
        ],
        |_| Some("export HTTPS_PROXY=http://127.0.0.1:3128".to_owned()),
    );
    let said = host.refusal(&[]);
    for named in [
        "ip=127.0.0.1 and skep has 0.0.0.0",
        "listens on tcp://127.0.0.1:2375",
        "through a proxy",
    ] {
        assert!(said.contains(named), "{said}");
    }
    host.lab.hosts[0].stop();
    host.lab.hosts[0].start_with(&["--ip=127.0.0.1"]).unwrap();
    let said = host.adopt(&["--dry-run"]);
    assert!(!said.contains("expose"), "{said}");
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
    let said = host.adopt(&["--undo"]);
    assert!(!said.contains("Failed"), "{said}");
    assert_eq!(host.docker(read), "restored");
    host.docker("exec db ls /data/row");
    let namespace = |name: &str| host.docker(&format!("exec {name} readlink /proc/self/ns/net"));
    assert_eq!(namespace("sidecar"), namespace("db"));
}
