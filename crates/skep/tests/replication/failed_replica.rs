//! A node that cannot store a volume gets no task with it.

use skep_testkit::database::{copy_in, status};
use skep_testkit::{Cluster, eventually, images};

use crate::{SKEP, await_text, docker};

#[test]
fn a_task_leaves_a_node_on_which_its_volume_fails() {
    let cluster = Cluster::standard().start(SKEP).unwrap();
    let client = &cluster.hosts[0];
    let archive = images::busybox().unwrap();
    client
        .docker_with_input(&["import", "-", "box"], &archive)
        .ok();
    let create = "service create -d --name one --stop-signal KILL --restart-delay 100ms --constraint node.role==manager \
        --mount source=notes,target=/n,volume-driver=skep,volume-opt=copies=2,volume-opt=size=32m box sleep 1000";
    docker(client, create).ok();
    let node_in =
        |state| eventually(state, || copy_in(&cluster, &status(client, "notes"), state)).0;
    node_in("can take over");

    // A file has the name of the volume's folder.
    let obstacle = cluster.hosts[3].data_root().join("volumes/notes");
    std::fs::write(&obstacle, "").unwrap();
    let update = "service update -d --update-failure-action continue";
    let only_there = "--constraint-rm node.role==manager --constraint-add node.hostname==host4";
    docker(client, &format!("{update} {only_there} one")).ok();
    let tasks = "service ps --no-trunc --format {{.CurrentState}}{{.Error}} one";
    let printed = await_text(client, tasks, "volume notes has failed on host4");
    assert!(!printed.contains("Running"), "{printed}");
    eventually("the doctor names the volume", || {
        let doctor = client.skep(&["swarm", "doctor"]);
        let is_named = doctor.code != 0 && doctor.stdout.contains("volume notes");
        is_named.then_some(()).ok_or(doctor.stdout)
    });

    let any_worker = "--constraint-rm node.hostname==host4 --constraint-add node.role==worker";
    docker(client, &format!("{update} {any_worker} one")).ok();
    let nodes = "service ps --format {{.Node}}:{{.CurrentState}} one";
    await_text(client, nodes, "host5:Running");

    std::fs::remove_file(obstacle).unwrap();
    docker(
        client,
        &format!("{update} --constraint-add node.hostname==host4 one"),
    )
    .ok();
    await_text(client, nodes, "host4:Running");
    assert_eq!(node_in("writes"), 3);
}
