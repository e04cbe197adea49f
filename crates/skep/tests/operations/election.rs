//! Requests that outlast an election.

use skep_testkit::{Cluster, images};

use super::{PROGRAM, assert_has, sh};

/// No registry has it.
const IMAGE: &str = "127.0.0.1:1/built:1";

#[test]
fn a_node_serves_an_image_that_is_requested_during_an_election() {
    // The script watches the connection between the nodes, which a tunnel would hide.
    let cluster = Cluster::standard().in_plain_text().start(PROGRAM).unwrap();
    let (source, target) = (&cluster.hosts[3], &cluster.hosts[4]);
    source
        .docker_with_input(&["import", "-", IMAGE], &images::busybox().unwrap())
        .ok();
    let leader = cluster.leader().unwrap();
    let [leader, follower, paused] =
        [leader, (leader + 1) % 3, 3].map(|it| cluster.hosts[it].pid().unwrap());
    // The source reads the request only when there is no quorum.
    let script = format!(
        "kill -STOP {paused}; trap 'kill -CONT {paused} {follower}' EXIT
        docker pull {IMAGE} &
        timeout 20 sh -c 'until ss -Ht dst {}:7946 | grep -q ESTAB; do sleep 0.01; done'
        kill -STOP {follower}; kill -KILL {leader}; sleep 0.2
        kill -CONT {paused}; sleep 0.5
        kill -CONT {follower}; wait $!",
        source.address
    );
    assert_has(&sh(target, &script).ok(), "from node host4");
}

/// Docker's CLI polls while it waits for a hook or an update, and gives up at the first error.
#[test]
fn a_read_is_answered_although_the_leader_dies_with_it() {
    let cluster = Cluster::standard().start(PROGRAM).unwrap();
    let leader = cluster.leader().unwrap();
    let (pid, follower) = (
        cluster.hosts[leader].pid().unwrap(),
        &cluster.hosts[(leader + 1) % 3],
    );
    let script = format!(
        "docker service ls >/dev/null; kill -STOP {pid}; docker service ls & sleep 0.3; kill -KILL {pid}; wait $!"
    );
    assert_has(&sh(follower, &script).ok(), "REPLICAS");
}
