//! The ingress network runs out of addresses.

use skep_testkit::{Cluster, eventually, images};

use crate::command_line::checked::docker;

#[test]
fn writes_go_on_and_waiting_tasks_start_when_services_are_removed() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let manager = &cluster.hosts[0];
    let image = images::busybox().unwrap();
    manager
        .docker_with_input(&["import", "-", "box"], &image)
        .ok();
    manager
        .docker_with_input(&["network", "rm", "ingress"], b"y\n")
        .ok();
    docker(
        manager,
        "network create -d overlay --ingress --subnet 10.128.0.0/28 ingress",
    );
    docker(
        manager,
        "network create -d overlay --subnet 10.60.0.0/16 big",
    );
    for n in 0..8 {
        let flags =
            format!("--name s{n} --replicas 3 --network big -p 2000{n}:80 --stop-signal KILL");
        docker(
            manager,
            &format!("service create -d --no-resolve-image {flags} box busybox httpd -f"),
        );
    }
    for n in [7, 0, 1, 2, 3, 4] {
        docker(manager, &format!("service rm s{n}"));
    }
    eventually("the last services have the freed addresses", || {
        let listed = docker(manager, "service ls --format {{.Replicas}}");
        (listed == "3/3\n3/3").then_some(()).ok_or(listed)
    });
}
