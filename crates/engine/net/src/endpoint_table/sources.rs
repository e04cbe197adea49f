//! The addresses that the VXLAN packets of a network's nodes come from.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use skep_objects::skep_v1::NodeEndpoint;

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Sources {
    /// How many tasks and nodes of the table have each address.
    counts: BTreeMap<IpAddr, usize>,
    /// The ids of nodes that may send from addresses which the table lacks.
    unknown: BTreeSet<String>,
}

impl Sources {
    /// Counts an address. If it is new, it is added to `changed`.
    pub(super) fn add(&mut self, address: &str, changed: &mut BTreeSet<IpAddr>) {
        let Ok(address) = address.parse() else { return };
        let count = self.counts.entry(address).or_default();
        *count += 1;
        if *count == 1 {
            changed.insert(address);
        }
    }

    /// The reverse of [`Sources::add`].
    pub(super) fn remove(&mut self, address: &str, changed: &mut BTreeSet<IpAddr>) {
        let Ok(address) = address.parse() else { return };
        match self.counts.get_mut(&address) {
            Some(count) if *count > 1 => *count -= 1,
            _ => {
                self.counts.remove(&address);
                changed.insert(address);
            }
        }
    }

    pub(super) fn add_node(&mut self, node: &NodeEndpoint, changed: &mut BTreeSet<IpAddr>) {
        for address in &node.source_addrs {
            self.add(address, changed);
        }
        // A node without any address has not connected to a manager yet, and sends nothing.
        if node.source_addrs.is_empty() && !node.node_addr.is_empty() {
            self.unknown.insert(node.node_id.clone());
        }
    }

    pub(super) fn remove_node(&mut self, node: &NodeEndpoint, changed: &mut BTreeSet<IpAddr>) {
        for address in &node.source_addrs {
            self.remove(address, changed);
        }
        self.unknown.remove(&node.node_id);
    }

    /// Whether the addresses of all nodes are known.
    pub fn is_complete(&self) -> bool {
        self.unknown.is_empty()
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        self.counts.contains_key(&address)
    }

    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.counts.keys().copied()
    }
}
