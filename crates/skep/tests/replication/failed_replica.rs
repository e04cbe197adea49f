//! A node that cannot store a volume gets no task with it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{FallocateFlags, fallocate};
use skep_testkit::database::{copy_in, status};
use skep_testkit::{Cluster, Host, eventually, images, own_disk};

use crate::replication::{SKEP, await_text, docker};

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
    await_text(client, tasks, "volume notes has failed on host4");
    // The new task is prepared while the old one stops.
    let nodes = "service ps --format {{.Node}}:{{.CurrentState}} one";
    eventually("the old task has stopped", || {
        let printed = docker(client, nodes).ok();
        assert!(!printed.contains("host4:Running"), "{printed}");
        (!printed.contains("Running")).then_some(()).ok_or(printed)
    });
    eventually("the doctor names the volume", || {
        let doctor = client.skep(&["swarm", "doctor"]);
        let is_named = doctor.code != 0 && doctor.stdout.contains("volume notes");
        is_named.then_some(()).ok_or(doctor.stdout)
    });

    let any_worker = "--constraint-rm node.hostname==host4 --constraint-add node.role==worker";
    docker(client, &format!("{update} {any_worker} one")).ok();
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

/// Gives a host a small disk for its volumes. Returns the path of a file on it.
fn small_disk(host: &Host) -> PathBuf {
    let volumes = host.data_root().join("volumes");
    // A node with a tmpfs would report within 20 s that it cannot have replicated volumes.
    own_disk::mount_at(host, &volumes, 512 << 20).unwrap();
    volumes.join("filler")
}

fn fill(file: &Path) {
    let (file, mut length) = (std::fs::File::create(file).unwrap(), 0);
    for step in [1 << 20, 1 << 12] {
        while fallocate(&file, FallocateFlags::empty(), length, step).is_ok() {
            length += step;
        }
    }
}

#[test]
fn a_full_disk_is_remembered_and_a_primary_recovers_from_one() {
    let cluster = Cluster::standard().start(SKEP).unwrap();
    let client = &cluster.hosts[0];
    client
        .docker_with_input(&["import", "-", "box"], &images::busybox().unwrap())
        .ok();
    let fillers = [3, 4].map(|worker| small_disk(&cluster.hosts[worker]));
    let create = "service create -d --name one --stop-signal KILL --restart-delay 100ms --constraint node.hostname==host5 \
        --mount source=notes,target=/n,volume-driver=skep,volume-opt=copies=2,volume-opt=every=2s box \
        sh -c while~sleep~0.3;do~busybox~dd~if=/dev/urandom~of=/n/$RANDOM~bs=32k~count=1~conv=fsync;done";
    fill(&fillers[0]);
    docker(client, create).ok();
    let await_standby = || {
        eventually("there is a standby", || {
            copy_in(&cluster, &status(client, "notes"), "can take over")
        })
    };
    await_standby();

    let update = "service update -d --update-failure-action continue";
    let move_task = |from: &str, to: &str| {
        let flags =
            format!("--constraint-rm node.hostname=={from} --constraint-add node.hostname=={to}");
        docker(client, &format!("{update} {flags} one")).ok();
    };
    move_task("host5", "host4");
    let tasks = "service ps --no-trunc --format {{.CurrentState}}{{.Error}} one";
    await_text(client, tasks, "replicated volume unavailable on 1 node");
    // Longer than it takes to drop a replica and place the task again.
    std::thread::sleep(Duration::from_secs(3));
    let printed = docker(client, tasks).ok();
    assert!(printed.matches("Rejected").count() <= 1, "{printed}");
    let problem = status(client, "notes")["Problem"].to_string();
    assert!(
        problem.contains("the replica on host4 has failed"),
        "{problem}"
    );
    move_task("host4", "host5");
    await_text(client, tasks, "Running");
    await_standby();

    fill(&fillers[1]);
    await_text(
        client,
        "volume inspect notes",
        "the primary's file system has failed",
    );
    std::fs::remove_file(&fillers[1]).unwrap();
    eventually("the volume is written to and replicated again", || {
        let (id, status) = (
            docker(&cluster.hosts[4], "ps -q").stdout,
            status(client, "notes"),
        );
        let touched = docker(&cluster.hosts[4], &format!("exec {id} touch /n/again"));
        (touched.code == 0 && status["Problem"].is_null())
            .then_some(())
            .ok_or_else(|| format!("{touched:?} {status}\n{}", docker(client, tasks).stdout))
    });
}

#[test]
fn a_growth_survives_a_rollback_and_fails_a_replica_without_space() {
    let cluster = Cluster::standard().start(SKEP).unwrap();
    let client = &cluster.hosts[0];
    client
        .docker_with_input(&["import", "-", "box"], &images::busybox().unwrap())
        .ok();
    small_disk(&cluster.hosts[3]);
    for manager in ["host1", "host2", "host3"] {
        docker(
            client,
            &format!("node update --availability pause {manager}"),
        )
        .ok();
    }
    let mount = "source=notes,target=/n,volume-driver=skep,volume-opt=copies=2,volume-opt=size";
    let create =
        "service create -q --name one --stop-signal KILL --constraint node.hostname==host5";
    docker(
        client,
        &format!("{create} --mount {mount}=32m box sleep 1000"),
    )
    .ok();
    await_text(client, "volume inspect notes", "can take over");

    docker(
        client,
        &format!("service update -q --mount-add {mount}=600m one"),
    )
    .ok();
    await_text(client, "volume inspect notes", "no space for the replica");
    docker(client, "service rollback -d one").ok();
    assert_eq!(
        docker(client, "volume inspect -f {{.Options.size}} notes").ok(),
        "600m"
    );
}
