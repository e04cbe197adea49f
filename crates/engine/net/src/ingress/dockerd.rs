//! The routing mesh between skep nodes and dockerd nodes.
//!
//! A dockerd node forwards a connection from its own ingress address, and keeps the published port: the task's
//! namespace turns that into the port that the task listens on. A dockerd's task answers only addresses on the ingress
//! network: a skep node forwards to it from its own ingress address.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use skep_netlink::Protocol;
use skep_netlink::nft::{Chain, Element, Field, Hook, Rule, Set, Table, Transaction, Value};

use crate::endpoint_table::NetworkTable;

const NODES: &str = "dockerds";
const PUBLISHED: &str = "published";
const TASKS: &str = "dockerd-tasks";

/// What arrives at a task from dockerd nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ForwardedPorts {
    /// The nodes' addresses on the ingress network.
    pub nodes: BTreeSet<IpAddr>,
    /// Published ports, and those that the task listens on.
    pub ports: BTreeMap<(Protocol, u16), u16>,
}

impl ForwardedPorts {
    /// Brings a task's namespace to these, where it has others. `own` is the task's address.
    pub(super) fn write(&self, tx: &mut Transaction, t: &Table, ifname: &str, own: IpAddr) {
        tx.add_set(t, &Set::plain(NODES, &[Field::Ipv4]));
        let (key, target) = ([Field::Proto, Field::Port], [Field::Ipv4, Field::Port]);
        tx.add_set(t, &Set::map(PUBLISHED, &key, &target));
        tx.flush_set(t, NODES).flush_set(t, PUBLISHED);
        let nodes = self.nodes.iter().map(|ip| Element::key(Value::ip(*ip)));
        tx.add_elements(t, NODES, &nodes.collect::<Vec<_>>());
        let pair = |((protocol, published), target): (&(Protocol, u16), &u16)| {
            let key = Value::proto(protocol.number()).and_port(*published);
            Element::pair(key, Value::ip(own).and_port(*target))
        };
        let ports: Vec<Element> = self.ports.iter().map(pair).collect();
        tx.add_elements(t, PUBLISHED, &ports);
        let from_dockerd = t.rule().iifname(true, ifname).address_in(true, NODES);
        let rule = from_dockerd.dnat_to_mapped(false, PUBLISHED);
        tx.set_chain(t, &Chain::base("dockerds", Hook::DNAT), [rule]);
    }
}

/// The tasks of dockerd nodes, as the host's table has them.
#[derive(Debug, Default)]
pub(super) struct DockerdTasks {
    by_service: BTreeMap<String, BTreeSet<IpAddr>>,
}

impl DockerdTasks {
    /// Takes over what the table says of these services. Returns whether anything changed.
    pub fn follow(&mut self, table: &NetworkTable, services: &BTreeSet<String>) -> bool {
        let mut changed = false;
        for id in services {
            let now = table.dockerd_tasks(id);
            let before = if now.is_empty() {
                self.by_service.remove(id).unwrap_or_default()
            } else {
                let before = self.by_service.insert(id.clone(), now.clone());
                before.unwrap_or_default()
            };
            changed |= before != now;
        }
        changed
    }

    /// A table without elements.
    pub fn write_frame(tx: &mut Transaction, t: &Table) {
        tx.add_set(t, &Set::plain(TASKS, &[Field::Ipv4]));
    }

    /// Replaces all elements.
    pub fn write(&self, tx: &mut Transaction, t: &Table) {
        tx.flush_set(t, TASKS);
        let all: BTreeSet<IpAddr> = self.by_service.values().flatten().copied().collect();
        let all = all.into_iter().map(|ip| Element::key(Value::ip(ip)));
        tx.add_elements(t, TASKS, &all.collect::<Vec<_>>());
    }

    /// The source becomes the node's own address, where the interface leads to such a task.
    pub fn rule(t: &Table, interface: &str, own: IpAddr) -> Rule {
        let leads_there = t.rule().oifname(true, interface).address_in(false, TASKS);
        leads_there.snat_to(own)
    }
}
