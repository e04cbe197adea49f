//! Opens ports that are reached at the container's own address, without translation.

use std::net::IpAddr;

use skep_netlink::Protocol;
use skep_netlink::nft::{Element, Table, Transaction, Value};

use crate::firewall::{LINKED, OPEN, TRUSTED};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OpenPort {
    pub protocol: Protocol,
    pub container_ip: IpAddr,
    /// Port in the container.
    pub container_port: u16,
    pub to: Reach,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// Any client outside the container's network.
    Anybody,
    /// Clients whose packets arrive by an interface that the network trusts.
    Trusted,
    /// The container with this address, on the same network, whose containers otherwise do not talk.
    Linked(IpAddr),
}

impl OpenPort {
    /// The set and the key that open this port.
    pub(crate) fn key(&self) -> (&'static str, Value) {
        let protocol = Value::proto(self.protocol.number());
        let (set, from) = match self.to {
            Reach::Anybody => (OPEN, protocol),
            Reach::Trusted => (TRUSTED, protocol),
            Reach::Linked(ip) => (LINKED, protocol.and_ip(ip)),
        };
        let key = from.and_ip(self.container_ip).and_port(self.container_port);
        (set, key)
    }
}

/// Adds (or removes) the elements of those ports that are of the table's family.
pub(crate) fn change_open_ports<'a>(
    tx: &mut Transaction,
    (table, v4): (&Table, bool),
    ports: impl Iterator<Item = &'a OpenPort>,
    add: bool,
) {
    for port in ports.filter(|port| port.container_ip.is_ipv4() == v4) {
        let (set, key) = port.key();
        let elements = [Element::key(key)];
        if add {
            tx.add_elements(table, set, &elements);
        } else {
            tx.delete_elements(table, set, &elements);
        }
    }
}
