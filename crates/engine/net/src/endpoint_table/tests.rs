//! How a table follows the managers' messages, and what is derived from it.

use skep_netlink::route::{FdbEntry, Neighbour};

use super::*;

fn task(id: &str, node: &str, address: &str, in_rotation: bool) -> TaskEndpoint {
    TaskEndpoint {
        task_id: id.into(),
        service_id: "web".into(),
        node_id: node.into(),
        addresses: vec![address.into()],
        node_addr: format!("192.0.2.{}", node.len()),
        in_rotation,
        ..TaskEndpoint::default()
    }
}

fn table(tasks: &[TaskEndpoint]) -> NetworkTable {
    let mut table = NetworkTable::default();
    table.merge(&NetworkEndpoints {
        complete: true,
        set_services: vec![ServiceEndpoint {
            service_id: "web".into(),
            virtual_ips: vec!["10.0.1.2".into()],
            ..ServiceEndpoint::default()
        }],
        set_tasks: tasks.to_vec(),
        ..NetworkEndpoints::default()
    });
    table
}

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

#[test]
fn only_other_nodes_are_peers() {
    let table = table(&[
        task("a", "n", "10.0.1.3", true),
        task("b", "nn", "10.0.1.4", false),
    ]);
    let Peers { neighbours, fdb } = table.peers("n", &|_| false, |_, a| Some(a));
    let mac = Mac::from_ip(ip("10.0.1.4"));
    assert_eq!(
        neighbours,
        [Neighbour {
            ip: ip("10.0.1.4"),
            mac
        }]
        .into()
    );
    assert_eq!(
        fdb,
        [FdbEntry {
            mac,
            node: ip("192.0.2.2")
        }]
        .into()
    );
}

#[test]
fn a_local_address_is_never_a_peer_whatever_the_table_says() {
    let table = table(&[task("b", "nn", "10.0.1.4", true)]);
    let local = |it| it == ip("10.0.1.4");
    assert_eq!(table.peers("n", &local, |_, a| Some(a)), Default::default());
}

#[test]
fn an_unreachable_node_has_no_entries() {
    let table = table(&[task("b", "nn", "10.0.1.4", true)]);
    assert_eq!(
        table.peers("n", &|_| false, |_, _| None),
        Default::default()
    );
}

#[test]
fn only_tasks_in_rotation_are_backends() {
    let table = table(&[
        task("a", "n", "10.0.1.3", true),
        task("b", "nn", "10.0.1.4", false),
    ]);
    let web = table.balanced("web", true).unwrap();
    assert_eq!(web.backends, [ip("10.0.1.3")]);
    assert_eq!(web.present.len(), 2);
    assert!(table.balanced("web", false).unwrap().backends.is_empty());
}

#[test]
fn changes_add_to_the_table_and_a_complete_one_replaces_it() {
    let mut t = table(&[task("a", "n", "10.0.1.3", true)]);
    t.merge(&NetworkEndpoints {
        set_tasks: vec![task("b", "n", "10.0.1.4", true)],
        removed_tasks: vec!["a".into()],
        ..NetworkEndpoints::default()
    });
    assert_eq!(t.tasks.keys().collect::<Vec<_>>(), ["b"]);
    t.merge(&NetworkEndpoints {
        complete: true,
        ..NetworkEndpoints::default()
    });
    assert_eq!(t, NetworkTable::default());
}

fn changed(services: &[&str], tasks: &[&str], addresses: &[&str]) -> TableChange {
    let set = |ids: &[&str]| ids.iter().map(|id| (*id).to_owned()).collect();
    TableChange {
        services: set(services),
        named_services: BTreeSet::new(),
        named_tasks: set(tasks),
        addresses: addresses.iter().map(|text| ip(text)).collect(),
        ..TableChange::default()
    }
}

#[test]
fn a_message_changes_what_it_names_and_no_more() {
    let mut t = table(&[task("a", "n", "10.0.1.3", true)]);
    let mut tell = |task: TaskEndpoint| {
        t.merge(&NetworkEndpoints {
            set_tasks: vec![task],
            ..NetworkEndpoints::default()
        })
    };
    let same = tell(task("a", "n", "10.0.1.3", true));
    assert_eq!(same, TableChange::default());
    let rotation = tell(task("a", "n", "10.0.1.3", false));
    assert_eq!(rotation, changed(&["web"], &["a"], &[]));
    let place = tell(task("a", "nn", "10.0.1.3", false));
    let moved = TableChange {
        sources: [ip("192.0.2.1"), ip("192.0.2.2")].into(),
        ..changed(&["web"], &["a"], &["10.0.1.3"])
    };
    assert_eq!(place, moved);
    assert_eq!(t.task_at(ip("10.0.1.3")).unwrap().task_id, "a");
    let gone = t.clear();
    assert_eq!(gone.named_services, ["web".to_owned()].into());
    assert_eq!(t, NetworkTable::default());
}
