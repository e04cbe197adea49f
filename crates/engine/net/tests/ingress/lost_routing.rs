//! Routing rules and routes that another program removes are added again.

use super::*;
use crate::support::after_a_check;

fn routing() -> BTreeSet<String> {
    let listed = shell("ip rule") + &shell("ip -4 route show table all");
    listed.lines().map(str::to_owned).collect()
}

/// Runs these commands, and waits until the routing is as before.
fn undergo(namespace: &Namespace, commands: &[&str]) {
    let before = namespace.run(routing);
    for command in commands {
        namespace.run(|| shell(command));
    }
    assert_eq!(after_a_check(&before, || namespace.run(routing)), before);
}

#[test]
fn a_host_s_rules_and_routes_are_restored_and_named() {
    on_host(|dir| {
        let m = mesh(dir);
        let node = &m.swarm.nodes[2];
        let rules = node.host.run(|| shell("ip rule show pref 100"));
        let table = rules
            .split_whitespace()
            .skip_while(|word| *word != "lookup")
            .nth(1)
            .unwrap();
        let flush = format!("ip route flush table {table}");
        for commands in [
            &["ip rule del pref 100"; 3][..],
            &[&flush],
            &["ip -4 addr flush dev ing-h3"],
            &["ip link set ing-h3 down", "ip link set ing-h3 up"],
        ] {
            undergo(&node.host, commands);
            assert_eq!(
                some(8, || ask(&m.client, "192.0.2.3:8080")),
                from("192.0.2.50")
            );
        }
        let warnings = Vec::from_iter(node.net.warnings().iter().map(Warning::to_string)).concat();
        for lost in ["rule 100 fwmark 0x20000000", "route 10.0.0.0/24 table"] {
            assert!(warnings.contains(lost), "{warnings}");
        }
        assert_eq!(m.swarm.nodes[0].net.warnings(), [].into());
    });
}

#[test]
fn a_task_s_policy_routing_is_restored_but_not_its_main_table() {
    on_host(|dir| {
        let m = mesh(dir);
        m.tasks[0].run(|| shell("ip route del default"));
        undergo(
            &m.tasks[0],
            &["ip rule del pref 100", "ip route flush table 1000"],
        );
    });
}
