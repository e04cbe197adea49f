//! Backups of other nodes' local volumes, at a manager.

use std::fs;

use skep_testkit::{Cluster, eventually};

use crate::backups::{content, skep};

#[test]
fn a_manager_finds_the_node_of_a_volume_and_restores_there_only_when_that_is_meant() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let (manager, one, two) = (&cluster.hosts[0], &cluster.hosts[3], &cluster.hosts[4]);
    let (password, repository) = (
        cluster.dir().join("password"),
        cluster.dir().join("backups"),
    );
    fs::write(&password, "secret").unwrap();
    let (password, repository) = (password.display(), repository.display());
    let run = |line: &str| {
        skep(
            manager,
            &format!("volume {line} --password-file {password} {repository}"),
        )
    };
    let file = content(one, "data").join("file");
    let is_restored_after = |line: &str| {
        fs::write(&file, "changed").unwrap();
        run(line).ok();
        fs::read_to_string(&file).unwrap() == "first"
    };
    skep(one, "volume create data").ok();
    fs::write(&file, "first").unwrap();
    run("backup data").ok();

    assert!(
        !is_restored_after("restore data"),
        "it is created on the manager"
    );
    assert!(is_restored_after(&format!(
        "restore --node {} data",
        one.name
    )));
    skep(manager, "volume rm data").ok();
    let service = "service create -d --name db --no-resolve-image --replicas 0 --mount source=data,target=/data none";
    skep(manager, service).ok();
    assert!(is_restored_after("restore data"));

    skep(manager, "service scale -d db=1").ok();
    eventually("the service has found its volume", || {
        let node = skep(manager, "service ps --format {{.Node}} db").ok();
        node.contains(&one.name).then_some(()).ok_or(node)
    });
    skep(manager, "service rm db").ok();
    assert!(is_restored_after("restore data"), "the service may return");

    skep(two, "volume create data").ok();
    let why = format!(
        "{}, {} have a volume data: say which with --node",
        one.name, two.name
    );
    for line in ["backup data", "restore data"] {
        let refused = run(line).refused();
        assert!(refused.contains(&why), "{refused}");
    }
}
