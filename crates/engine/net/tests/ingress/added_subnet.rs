//! The mesh on an ingress network that has grown.

use super::*;

#[test]
fn nodes_and_tasks_of_different_subnets_serve_each_other() {
    on_host(|dir| {
        let mut swarm = Swarm::new(dir, 3);
        swarm.ensure(&ingress_network());
        (0..2).for_each(|n| join_ingress(&swarm, n));
        swarm.service("ing", "web", &["10.0.0.5"]).ports = vec![port(Protocol::Tcp, 8080, 80)];
        swarm.node_addresses("ing", TASK_PREFIX);
        swarm.task("ing", "web", "old", 0, &["10.0.0.11"]);
        let old = task(&swarm, 0, "old", 11);
        swarm.apply();

        swarm.subnets("ing", &["10.0.0.0/24", "10.255.252.0/22"]);
        swarm.tables.get_mut("ing").unwrap().set_nodes[2].addresses = vec!["10.255.252.2".into()];
        swarm.task("ing", "web", "new", 1, &["10.255.252.3"]);
        swarm.apply();
        let spec = IngressSpec {
            network_id: "ing".into(),
            node_addresses: vec!["10.255.252.2/22".parse().unwrap()],
        };
        swarm.nodes[2].net.ensure_ingress(&spec).unwrap();
        let new = swarm.container(1, "new", &[("ing", &["10.255.252.3/22"])]);
        new.run(|| shell("ip route add default dev lo"));
        let _servers =
            [(&old, "old"), (&new, "new")].map(|(at, name)| Server::tcp(at, "0.0.0.0:80", name));

        let client = swarm.client("192.0.2.50/24");
        for node in &swarm.nodes {
            let to = format!("{}:8080", node.addr);
            let mut answers = [ask(&client, &to), ask(&client, &to)];
            answers.sort();
            assert_eq!(answers, ["new 192.0.2.50", "old 192.0.2.50"]);
            let own = [(); 2].map(|()| ask(&node.host, "127.0.0.1:8080"));
            assert_ne!(own[0][..3], own[1][..3]);
        }
    });
}
