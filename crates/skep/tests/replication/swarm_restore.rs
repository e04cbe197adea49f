//! Managers from a backup, and volumes that have moved or were created since.

use skep_testkit::database::{copy_in, status};
use skep_testkit::{Cluster, Host, eventually, images};

use crate::{SKEP, docker, set_aside};

fn create(manager: &Host, name: &str, host: &str) {
    let line = format!(
        "service create -q --name {name} --stop-signal KILL --constraint node.labels.{name}==yes \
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

#[test]
fn a_restore_of_the_swarm_keeps_what_was_written_after_its_backup() {
    // Not the standard cluster: a restore ends all managers, and the volume has to leave two of the workers.
    let mut cluster = Cluster::managers(1).workers(4).start(SKEP).unwrap();
    let manager = &cluster.hosts[0];
    for host in &cluster.hosts[1..] {
        let image = images::busybox().unwrap();
        host.docker_with_input(&["import", "-", "box"], &image).ok();
    }
    docker(manager, "node update --availability drain host1").ok();
    docker(manager, "node update --availability pause host5").ok();
    create(manager, "moved", "host2");
    eventually("there is a standby", || {
        copy_in(&cluster, &status(manager, "moved"), "can take over")
    });
    let file = cluster.dir().join("swarm.bak").display().to_string();
    let key = manager.skep(&["swarm", "backup", "-q", &file]).ok();

    docker(
        manager,
        "node update --availability active --label-add moved=yes host5",
    )
    .ok();
    docker(manager, "node update --label-rm moved host2").ok();
    create(manager, "later", "host3");
    exec(&cluster.hosts[4], "moved", "echo~new~>/n/file");
    exec(&cluster.hosts[2], "later", "echo~new~>/n/file");

    let manager = &mut cluster.hosts[0];
    manager.lose_power();
    std::fs::remove_dir_all(manager.data_root()).unwrap();
    manager.start().unwrap();
    let (manager, address) = (&cluster.hosts[0], cluster.hosts[0].address.to_string());
    let flags = ["--key", &key, "--advertise-addr", &address, &file];
    manager
        .skep(&[&["swarm", "restore"], &flags[..]].concat())
        .ok();
    assert_eq!(exec(&cluster.hosts[1], "moved", "cat~/n/file"), "new\n");
    create(manager, "later", "host3");
    assert_eq!(exec(&cluster.hosts[2], "later", "cat~/n/file"), "new\n");
    for host in &cluster.hosts {
        assert_eq!(set_aside(host), "", "{}", host.name);
    }
}
