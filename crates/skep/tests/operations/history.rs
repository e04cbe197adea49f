//! What can be found out about a failure after its task is gone.

use super::{assert_has, await_text, change_leader, sh, start};

#[test]
fn failures_outlive_their_tasks_and_the_leader() {
    let mut cluster = start();
    let script = r#"printf hunter22 | docker secret create pw -
        docker $create -d --name app --constraint node.hostname==host5 --secret pw --limit-memory 16M --restart-delay 1s box:1 \
          sh -c '[ -e /out/again ] && exec sleep 999; touch /out/again; echo login $(cat /run/secrets/pw); x=1; while :; do x=$x$x; done'"#;
    let history = "skep service history app";
    sh(&cluster.hosts[0], script).ok();
    await_text(&cluster.hosts[0], history, "| login ***");
    sh(
        &cluster.hosts[0],
        "docker swarm update --task-history-limit 1; docker service update --force app",
    )
    .ok();
    change_leader(&mut cluster);
    cluster.disconnect(4).unwrap();
    let host = &cluster.hosts[0];
    await_text(host, history, "its node host5 was down");
    assert_has(&sh(host, history).ok(), "its memory limit of 16");
    let nodes = sh(host, "skep node history | tr -s ' '").ok();
    assert_has(&nodes, "host5 down");
    assert_has(&nodes, " elected");
}
