//! Nodes that are away for a short time, and a node that is there twice.

use std::process::Command;
use std::time::Duration;

use super::*;

/// Twice the time after which a single node is down.
const BREAK: Duration = Duration::from_secs(4);
const STATES: &str = "node ls --format {{.Status}}";
const AGENT_STATE: &str = "info --format {{.Swarm.LocalNodeState}}{{.Swarm.Error}}";
const TASKS: &str = "service ps -q stateless agent db";

#[test]
fn short_breaks_and_a_cloned_node_replace_no_task() {
    // Not the standard cluster: one of three managers that is cut off loses its leadership, and judges no node.
    let mut cluster = Cluster::managers(1).workers(3).start(PROGRAM).unwrap();
    docker(&cluster.hosts[3], "swarm leave");
    let manager = &cluster.hosts[0];
    docker(manager, "node rm --force host4");
    import(&cluster.hosts[..3]);
    create(
        manager,
        "stateless",
        "--constraint node.hostname!=host3 --replicas 2",
        "sleep 1000",
    );
    create(manager, "agent", "--mode global", "sleep 1000");
    create(
        manager,
        "db",
        "--constraint node.hostname==host3 --mount src=data,dst=/data",
        "sleep 1000",
    );
    await_replicas(manager, "db", "1/1");
    docker(
        manager,
        "service update -d --constraint-rm node.hostname==host3 db",
    );
    await_replicas(manager, "stateless", "2/2");
    await_replicas(manager, "agent", "3/3");
    let tasks = docker(manager, TASKS);

    cluster.disconnect(0).unwrap();
    // What must not happen in this time has no event.
    std::thread::sleep(BREAK);
    cluster.reconnect(0).unwrap();
    assert_eq!(docker(manager, STATES), "Ready\nReady\nReady");

    for worker in &cluster.hosts[1..3] {
        await_output(worker, AGENT_STATE, "active");
    }

    refuse_clone(&mut cluster);
    assert_eq!(docker(&cluster.hosts[0], TASKS), tasks);

    let manager = &cluster.hosts[0];
    manager
        .skep(&["swarm", "update", "--lost-after", "10m"])
        .ok();
    let labels = manager.api("GET", "/swarm", None).unwrap().json()["Spec"]["Labels"].clone();
    assert_eq!(labels["skep.lost-after"], "10m");
    manager.skep(&["swarm", "update", "--lost-after", ""]).ok();
    cluster.disconnect(2).unwrap();
    await_output(manager, STATES, "Ready\nReady\nDown");
    await_finding(manager, "waits for host3, which has its data and is down");
    cluster.reconnect(2).unwrap();
    await_replicas(manager, "db", "1/1");
    assert_eq!(docker(manager, TASKS), tasks);
}

fn await_finding(manager: &Host, text: &str) {
    eventually(text, || {
        let said = manager.skep(&["swarm", "doctor"]).stdout;
        if said.contains(text) {
            Ok(())
        } else {
            Err(said)
        }
    });
}

fn refuse_clone(cluster: &mut Cluster) {
    start_clone(cluster, 1);
    await_finding(&cluster.hosts[0], "Two hosts have the identity of host2");
    let error = docker(&cluster.hosts[3], "info --format {{.Swarm.Error}}");
    assert!(error.contains("is already connected from"), "{error}");
    cluster.hosts[1].stop();
    // The clone tries again meanwhile, at random times.
    std::thread::sleep(BREAK / 2);
    cluster.hosts[1].start().unwrap();
    await_output(&cluster.hosts[1], AGENT_STATE, "active");
    docker(&cluster.hosts[3], "swarm leave --force");
}

/// The fourth host starts with another one's state.
fn start_clone(cluster: &mut Cluster, original: usize) {
    cluster.hosts[3].stop();
    let mut copy = Command::new("cp");
    copy.arg("-a")
        .arg(cluster.hosts[original].data_root().join("swarm"));
    assert!(
        copy.arg(cluster.hosts[3].data_root())
            .status()
            .unwrap()
            .success()
    );
    cluster.hosts[3].start().unwrap();
}

#[test]
fn a_cloned_manager_stays_out_of_the_quorum() {
    let mut cluster = Cluster::standard().start(PROGRAM).unwrap();
    docker(&cluster.hosts[3], "swarm leave");
    docker(&cluster.hosts[0], "node rm --force host4");
    let addresses = "node inspect host1 host2 host3 --format {{.ManagerStatus.Addr}}";
    let before = docker(&cluster.hosts[0], addresses);
    // A follower, and the leader.
    for original in [1, 2] {
        start_clone(&mut cluster, original);
        eventually("the clone says what it is", || {
            let said = docker(&cluster.hosts[3], AGENT_STATE);
            said.contains("clone of another manager")
                .then_some(())
                .ok_or(said)
        });
        docker(&cluster.hosts[3], "swarm leave --force");
        assert_eq!(docker(&cluster.hosts[0], addresses), before);
    }
}
