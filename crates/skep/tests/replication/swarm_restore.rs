//! Managers from a backup, and volumes that have moved or were created since.

use skep_testkit::database::{copy_in, status};
use skep_testkit::{Cluster, Host, eventually, images};

use crate::replication::{SKEP, await_text, docker, set_aside};

fn create(manager: &Host, name: &str, host: &str) {
    let line = format!(
        "service create -q --name {name} --no-resolve-image --stop-signal KILL --constraint node.labels.{name}==yes \
         --mount source={name},target=/n,volume-driver=skep,volume-opt=copies=2,volume-opt=size=32m box sleep 1000"
    );
    docker(
        manager,
        &format!("node update --label-add {name}=yes {host}"),
    )
    .ok();
    docker(manager, &line).ok();
}

/// Runs a line of the shell in a service's task on a host.
fn exec(host: &Host, service: &str, line: &str) -> String {
    eventually(&format!("{service} runs on {}", host.name), || {
        let id = docker(host, &format!("ps -q -f name={service}")).ok();
        let ran = docker(host, &format!("exec {id} sh -c {line}"));
        (ran.code == 0).then_some(ran.stdout).ok_or(ran.stderr)
    })
}

fn start(workers: usize) -> Cluster {
    // Not the standard cluster: a restore ends all managers.
    let cluster = Cluster::managers(1).workers(workers).start(SKEP).unwrap();
    let manager = &cluster.hosts[0];
    for host in &cluster.hosts[1..] {
        let image = images::busybox().unwrap();
        host.docker_with_input(&["import", "-", "box"], &image).ok();
    }
    docker(manager, "node update --availability drain host1").ok();
    cluster
}

/// Returns the file and its key.
fn back_up(cluster: &Cluster) -> (String, String) {
    let manager = &cluster.hosts[0];
    eventually("there is a standby", || {
        copy_in(cluster, &status(manager, "moved"), "can take over")
    });
    let file = cluster.dir().join("swarm.bak").display().to_string();
    let key = manager.skep(&["swarm", "backup", "-q", &file]).ok();
    (file, key)
}

fn restore(cluster: &mut Cluster, (file, key): &(String, String)) {
    let manager = &mut cluster.hosts[0];
    manager.lose_power();
    std::fs::remove_dir_all(manager.data_root()).unwrap();
    manager.start().unwrap();
    let (manager, address) = (&cluster.hosts[0], cluster.hosts[0].address.to_string());
    let flags = ["--key", key, "--advertise-addr", &address, file];
    manager
        .skep(&[&["swarm", "restore"], &flags[..]].concat())
        .ok();
}

#[test]
fn a_restore_of_the_swarm_keeps_what_was_written_after_its_backup() {
    let mut cluster = start(4);
    let manager = &cluster.hosts[0];
    docker(manager, "node update --availability pause host5").ok();
    create(manager, "moved", "host2");
    let backup = back_up(&cluster);

    docker(
        manager,
        "node update --availability active --label-add moved=yes host5",
    )
    .ok();
    docker(manager, "node update --label-rm moved host2").ok();
    create(manager, "later", "host3");
    exec(&cluster.hosts[4], "moved", "echo~new~>/n/file");
    exec(&cluster.hosts[2], "later", "echo~new~>/n/file");

    restore(&mut cluster, &backup);
    let manager = &cluster.hosts[0];
    assert_eq!(exec(&cluster.hosts[1], "moved", "cat~/n/file"), "new\n");
    create(manager, "later", "host3");
    assert_eq!(exec(&cluster.hosts[2], "later", "cat~/n/file"), "new\n");
    for host in &cluster.hosts {
        assert_eq!(set_aside(host), "", "{}", host.name);
    }
}

#[test]
fn a_former_primary_waits_after_a_restore_for_the_node_that_took_over() {
    let mut cluster = start(2);
    let manager = &cluster.hosts[0];
    create(manager, "moved", "host2");
    docker(manager, "node update --label-add moved=yes host3").ok();
    let backup = back_up(&cluster);
    cluster.disconnect(1).unwrap();
    exec(&cluster.hosts[2], "moved", "echo~new~>/n/file");
    cluster.disconnect(2).unwrap();

    restore(&mut cluster, &backup);
    let manager = &cluster.hosts[0];
    cluster.reconnect(1).unwrap();
    await_text(manager, "node inspect -f {{.Status.State}} host3", "down");
    await_text(manager, "volume inspect moved", "host3 has not connected");
    assert_eq!(docker(&cluster.hosts[1], "ps -q").ok(), "");
    docker(manager, "node update --label-rm moved host3").ok();
    cluster.reconnect(2).unwrap();
    assert_eq!(exec(&cluster.hosts[1], "moved", "cat~/n/file"), "new\n");
}

#[test]
fn what_a_manager_wrote_as_the_primary_can_be_promoted_after_a_restore() {
    let mut cluster = Cluster::standard().start(SKEP).unwrap();
    let manager = &cluster.hosts[0];
    for host in &cluster.hosts {
        let image = images::busybox().unwrap();
        host.docker_with_input(&["import", "-", "box"], &image).ok();
    }
    for host in ["host1", "host3", "host5"] {
        docker(manager, &format!("node update --availability drain {host}")).ok();
    }
    create(manager, "moved", "host2");
    docker(manager, "node update --label-add moved=yes host4").ok();
    let backup = back_up(&cluster);
    cluster.hosts[3].stop();
    exec(
        &cluster.hosts[1],
        "moved",
        "echo~new~>/n/file;busybox~sync~/n/file",
    );
    cluster.hosts[..3].iter_mut().for_each(Host::kill);
    cluster.hosts[1].lose_power();

    restore(&mut cluster, &backup);
    cluster.hosts[3].start().unwrap();
    exec(&cluster.hosts[3], "moved", "[~!~-e~/n/file~]");
    cluster.hosts[1].start().unwrap();
    let (manager, former) = (&cluster.hosts[0], &cluster.hosts[1]);
    docker(former, "swarm leave --force").ok();
    let token = docker(manager, "swarm join-token -q worker").ok();
    docker(
        former,
        &format!("swarm join --token {token} {}", manager.address),
    )
    .ok();
    manager
        .skep(&["volume", "promote", &set_aside(former)])
        .ok();
    assert_eq!(exec(&cluster.hosts[3], "moved", "cat~/n/file"), "new\n");
}
