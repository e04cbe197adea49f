//! A machine outside the swarm has an address in the subnet of the ingress network.

use skep_testkit::{Cluster, Host, eventually, images};

const NEIGHBOUR: &str = "10.0.0.50";

fn run(host: &Host, program: &str, args: &[&str]) {
    let output = host.inside(program).args(args).output().unwrap();
    assert!(output.status.success(), "{args:?}: {output:?}");
}

/// Connects to a manager's port, as SSH would to its own.
fn connect(host: &Host, from: &str, to: &str) {
    let script =
        "import socket, sys; socket.create_connection((sys.argv[2], 2377), 20, (sys.argv[1], 0))";
    run(host, "python3", &["-c", script, from, to]);
}

#[test]
fn a_node_and_a_routed_machine_in_the_ingress_subnet_reach_each_other() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let (node, router) = (&cluster.hosts[0], &cluster.hosts[1]);
    let docker = |line: &str| node.docker(&line.split(' ').collect::<Vec<_>>()).ok();
    let subnet = docker("network inspect ingress");
    assert!(subnet.contains("10.0.0.0/24"), "{subnet}");
    let image = images::busybox().unwrap();
    node.docker_with_input(&["import", "-", "box"], &image).ok();
    docker(
        "service create -d --no-resolve-image --mode global -p 8080:80 --stop-signal KILL box busybox httpd -f",
    );
    eventually("every node has set up the routing mesh", || {
        let replicas = docker("service ls --format {{.Replicas}}");
        (replicas.trim() == "5/5").then_some(()).ok_or(replicas)
    });

    // Like a default route, this one is less specific than the ingress subnet.
    let (own, via) = (node.address.to_string(), router.address.to_string());
    run(router, "ip", &["address", "add", NEIGHBOUR, "dev", "lo"]);
    run(node, "ip", &["route", "add", "10.0.0.0/8", "via", &via]);
    connect(node, &own, NEIGHBOUR);
    connect(router, NEIGHBOUR, &own);
}
