//! The mesh beside dockerd nodes, which forward in a way of their own.

use super::*;

#[test]
fn dockerd_s_nodes_and_tasks_take_part_in_the_mesh() {
    on_host(|dir| {
        let mut m = mesh(dir);
        // What the third node sends goes the way of a dockerd's mesh: to the published port, from its own address.
        let forwarded = "10.0.0.11:8080";
        for n in [1, 2] {
            let route = format!("ip route add 10.0.0.0/24 dev ing-h{} table 7", n + 1);
            let host = &m.swarm.nodes[n].host;
            host.run(|| shell(&route) + &shell("ip rule add iif lo lookup 7"));
        }
        let node = &m.swarm.nodes[2].host;
        ask_in_vain(node, forwarded);
        let table = m.swarm.tables.get_mut("ing").unwrap();
        table.set_nodes[2].is_dockerd = true;
        m.swarm.apply();
        let node = &m.swarm.nodes[2].host;
        assert_eq!(ask(node, forwarded), "t0 10.0.0.4");
        assert_eq!(ask_udp(node, forwarded), "t0 10.0.0.4");
        // Other nodes reach the port that the task listens on, and no other.
        ask_in_vain(&m.swarm.nodes[1].host, forwarded);
        assert_eq!(ask(&m.swarm.nodes[1].host, "10.0.0.11:80"), "t0 10.0.0.3");

        // A dockerd's task hears from nobody outside of the network.
        let table = m.swarm.tables.get_mut("ing").unwrap();
        table.set_tasks[1].is_dockerd = true;
        m.swarm.apply();
        let answers = some(8, || ask(&m.client, "192.0.2.3:8080"));
        let expected = ["t0 192.0.2.50", "t1 10.0.0.4"].map(str::to_owned);
        assert_eq!(answers, expected.into());
        let table = m.swarm.tables.get_mut("ing").unwrap();
        table.set_tasks[1].is_dockerd = false;
        m.swarm.apply();
        let answers = some(8, || ask(&m.client, "192.0.2.3:8080"));
        assert_eq!(answers, from("192.0.2.50"));
    });
}
