//! Load balancers while no manager can tell them which nodes are dead.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use skep_testkit::{Cluster, eventually, get_in, images};

use super::{IMAGE, PORT};

#[test]
fn dead_nodes_leave_the_mesh_and_return_to_it_without_a_quorum() {
    let cluster = Cluster::standard();
    let mut cluster = cluster.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    let image = images::busybox().unwrap();
    for host in &cluster.hosts {
        host.docker_with_input(&["import", "-", IMAGE], &image).ok();
    }
    let line = format!(
        "service create -q --mode global --hostname {{{{.Node.Hostname}}}} -p {PORT}:80 {IMAGE} httpd -f -h /"
    );
    let args = Vec::from_iter(line.split(' '));
    cluster.hosts[0].docker(&args).ok();
    let await_served_by = |cluster: &Cluster, expected: &str| {
        let worker = &cluster.hosts[4];
        let address = SocketAddr::from((worker.address, PORT));
        eventually(&format!("only {expected} get requests"), || {
            let mut hosts = BTreeSet::new();
            for _ in 0..50 {
                let page = get_in(&worker.namespace, address, "/etc/hostname");
                hosts.insert(page.map_err(|it| it.to_string())?.text().trim().to_owned());
            }
            let hosts = Vec::from_iter(hosts).join(" ");
            (hosts == expected).then_some(()).ok_or(hosts)
        });
    };
    await_served_by(&cluster, "host1 host2 host3 host4 host5");

    for manager in [1, 2] {
        cluster.disconnect(manager).unwrap();
    }
    await_served_by(&cluster, "host1 host4 host5");
    // Its container still runs, and no quorum forms.
    cluster.hosts[1].kill();
    cluster.reconnect(1).unwrap();
    await_served_by(&cluster, "host1 host2 host4 host5");
}
