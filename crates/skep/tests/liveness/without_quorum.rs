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
    let served_by = |cluster: &Cluster| {
        let worker = &cluster.hosts[4];
        let address = SocketAddr::from((worker.address, PORT));
        let mut hosts = BTreeSet::new();
        for _ in 0..50 {
            let page = get_in(&worker.namespace, address, "/etc/hostname");
            hosts.insert(page.map_err(|it| it.to_string())?.text().trim().to_owned());
        }
        Ok::<_, String>(Vec::from_iter(hosts).join(" "))
    };
    let await_served_by = |cluster: &Cluster, expected: &str| {
        eventually(&format!("only {expected} get requests"), || {
            let hosts = served_by(cluster)?;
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

    // The new leader has the third node in rotation for 30 s. The worker has its tables once it runs a new task.
    cluster.hosts[1].start().unwrap();
    eventually("the quorum is back", || {
        let output = cluster.hosts[0].docker(&["node", "update", "--label-add", "a=b", "host5"]);
        (output.code == 0).then_some(()).ok_or(output.stderr)
    });
    let line = format!("service create -q --constraint node.labels.a==b {IMAGE} sleep 1000");
    let args = Vec::from_iter(line.split(' '));
    cluster.hosts[0].docker(&args).ok();
    assert_eq!(served_by(&cluster).unwrap(), "host1 host2 host4 host5");
}
