//! Nodes and clients while the leader is dead or out of reach.

use std::time::Duration;

use serde_json::json;
use skep_testkit::{Cluster, conditions, eventually};

#[test]
fn a_worker_that_fails_with_the_leader_is_down_as_soon_as_the_leader() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let leader = cluster.leader().unwrap();
    let follower = &cluster.hosts[(leader + 1) % 3];
    for host in [leader, 3] {
        cluster.disconnect(host).unwrap();
    }
    let down = eventually("a node is down", || {
        let nodes = follower
            .docker(&["node", "ls", "--format", "{{.Hostname}} {{.Status}}"])
            .stdout;
        let down =
            Vec::from_iter(nodes.lines().filter_map(|it| it.strip_suffix(" Down"))).join(" ");
        (!down.is_empty()).then_some(down).ok_or(nodes)
    });
    assert_eq!(down, format!("{} host4", cluster.hosts[leader].name));
}

#[test]
fn a_follower_repeats_a_write_while_its_leader_refuses_connections() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let leader = cluster.leader().unwrap();
    let follower = &cluster.hosts[(leader + 1) % 3];
    // The leader's heartbeats still arrive, so there is no election.
    let end = conditions::refuse_connections(&cluster.hosts[leader], follower);
    let config = json!({"Name": "app", "Data": "eA=="});
    std::thread::scope(|scope| {
        let write = scope.spawn(|| follower.api("POST", "/configs/create", Some(&config)));
        std::thread::sleep(Duration::from_secs(8));
        let has_waited = !write.is_finished();
        end();
        let answer = write.join().unwrap().unwrap();
        assert_eq!(
            (answer.status, has_waited),
            (201, true),
            "{}",
            answer.text()
        );
    });
}
