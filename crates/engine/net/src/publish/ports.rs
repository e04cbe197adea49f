//! Tracks which container uses which port of the host.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;

use skep_netlink::Protocol;
use skep_netlink::nft::{Element, Table, Transaction, Value};

use super::held_port::{HeldPort, hold, hold_to_serve};
use super::relay::{Relay, Relays};
use super::{PortMapping, PublishedPort};
use crate::error::NetError;
use crate::firewall::{PUBLISH, PUBLISH_ANY};

/// The ports of one daemon's containers.
#[derive(Debug)]
pub(crate) struct Ports {
    owners: BTreeMap<String, Vec<Entry>>,
    /// The next port for mappings that leave the choice to the daemon, and the range of these ports.
    next: u16,
    ephemeral: (u16, u16),
    has_ipv6: bool,
    /// Whether there are rules to translate by, for IPv4 and for IPv6.
    rules: [bool; 2],
}

#[derive(Debug)]
pub(crate) struct Entry {
    pub port: PublishedPort,
    // Declared before the socket, which it uses.
    relay: Option<Relay>,
    held: HeldPort,
    may_relay: bool,
}

impl Ports {
    /// No ports yet. `ephemeral` is the range for mappings that leave the choice to the daemon; `rules` says
    /// whether the kernel may translate, in IPv4 and in IPv6.
    pub fn new(ephemeral: (u16, u16), has_ipv6: bool, rules: [bool; 2]) -> Ports {
        Ports {
            owners: BTreeMap::new(),
            next: ephemeral.0,
            ephemeral,
            has_ipv6,
            rules,
        }
    }

    /// Those of these ports whose packets the kernel translates, in one family.
    pub fn translated<'a>(
        &self,
        ports: impl IntoIterator<Item = &'a PublishedPort>,
        v4: bool,
    ) -> Vec<&'a PublishedPort> {
        let mine = |port: &&PublishedPort| port.host_ip.is_ipv4() == v4 && self.translates(port);
        ports.into_iter().filter(mine).collect()
    }

    pub(super) fn translates(&self, port: &PublishedPort) -> bool {
        self.rules[usize::from(port.host_ip.is_ipv6())] && port.is_translatable()
    }

    /// Whether the daemon has to serve a port, or a part of its clients, itself.
    pub(super) fn relays(&self, port: &PublishedPort) -> bool {
        let any_v6 = port.host_ip == IpAddr::from(Ipv6Addr::UNSPECIFIED);
        (any_v6 || !self.translates(port)) && port.protocol != Protocol::Sctp
    }

    pub fn published(&self) -> impl Iterator<Item = &PublishedPort> {
        self.owners.values().flatten().map(|e| &e.port)
    }

    /// Takes back an owner's ports.
    pub fn remove(&mut self, owner: &str) -> Vec<PublishedPort> {
        self.owners
            .remove(owner)
            .into_iter()
            .flatten()
            .map(|e| e.port)
            .collect()
    }

    /// Gives an owner its ports, all or none.
    pub fn reserve(
        &mut self,
        owner: &str,
        mappings: &[PortMapping],
    ) -> Result<Vec<PublishedPort>, NetError> {
        let mut entries = Vec::new();
        for mapping in mappings {
            let found = self.find(mapping, &entries)?;
            entries.extend(found);
        }
        let mut ports: Vec<PublishedPort> = entries.iter().map(|e| e.port.clone()).collect();
        ports.sort();
        self.owners.insert(owner.to_owned(), entries);
        Ok(ports)
    }

    /// Serves those of an owner's ports that the kernel does not translate.
    pub fn serve(&mut self, owner: &str, relays: &Relays) -> Result<(), NetError> {
        let Some(mut entries) = self.owners.remove(owner) else {
            return Ok(());
        };
        let served = self.serve_entries(&mut entries, relays);
        self.owners.insert(owner.to_owned(), entries);
        served
    }

    fn serve_entries(&self, entries: &mut [Entry], relays: &Relays) -> Result<(), NetError> {
        let relayed = |entry: &&mut Entry| entry.may_relay && self.relays(&entry.port);
        for entry in entries.iter_mut().filter(relayed) {
            let port = &entry.port;
            let failed = |source| NetError::Socket {
                attempt: format!(
                    "serve host port {}/{}",
                    SocketAddr::new(port.host_ip, port.host_port),
                    port.protocol
                ),
                source,
            };
            let socket = entry.held.socket().map_err(failed)?;
            entry.relay = Some(relays.start(port, socket).map_err(failed)?);
        }
        Ok(())
    }

    fn find(&mut self, mapping: &PortMapping, taken: &[Entry]) -> Result<Vec<Entry>, NetError> {
        let (first, last) = match mapping.host_port {
            0 => return self.find_ephemeral(mapping, taken),
            first => (first, mapping.host_port_end.max(first)),
        };
        for port in first..=last {
            match self.claim(mapping, port, taken) {
                Err(NetError::PortAllocated { .. } | NetError::PortInUse { .. })
                    if first != last => {}
                other => return other,
            }
        }
        Err(NetError::NoPortFree)
    }

    fn find_ephemeral(
        &mut self,
        mapping: &PortMapping,
        taken: &[Entry],
    ) -> Result<Vec<Entry>, NetError> {
        let (low, high) = self.ephemeral;
        for _ in low..=high {
            let port = self.next;
            self.next = if port >= high { low } else { port + 1 };
            match self.claim(mapping, port, taken) {
                Err(NetError::PortAllocated { .. } | NetError::PortInUse { .. }) => {}
                other => return other,
            }
        }
        Err(NetError::NoPortFree)
    }

    /// One port for each of the host's families that the mapping is for.
    fn claim(
        &self,
        mapping: &PortMapping,
        port: u16,
        taken: &[Entry],
    ) -> Result<Vec<Entry>, NetError> {
        let mut out = Vec::new();
        for (host_ip, container_ip) in self.address_pairs(mapping) {
            let published = PublishedPort {
                protocol: mapping.protocol,
                host_ip,
                host_port: port,
                container_ip,
                container_port: mapping.container_port,
            };
            let others = self.owners.values().flatten().chain(taken).chain(&out);
            if others.map(|e| &e.port).any(|p| conflicts(p, &published)) {
                return Err(NetError::PortAllocated { host_ip, port });
            }
            let may_relay = mapping.relay;
            let serve = may_relay && self.relays(&published);
            let held = bind(mapping.protocol, host_ip, port, serve)?;
            out.push(Entry {
                port: published,
                relay: None,
                held,
                may_relay,
            });
        }
        Ok(out)
    }

    /// Which address of the host leads to which of the container.
    fn address_pairs(&self, mapping: &PortMapping) -> Vec<(IpAddr, IpAddr)> {
        let may_relay = mapping.relay && mapping.protocol != Protocol::Sctp;
        let of_family = |v4: bool| {
            let mut ips = mapping.container_ips.iter().copied();
            ips.find(|ip| ip.is_ipv4() == v4)
        };
        let for_host = |host: IpAddr| {
            let same = of_family(host.is_ipv4());
            let other = || of_family(!host.is_ipv4()).filter(|_| may_relay);
            Some((host, same.or_else(other)?))
        };
        if let Some(host) = mapping.host_ip {
            let refused = host.is_ipv6() && host.is_loopback() && !may_relay;
            return for_host(host).filter(|_| !refused).into_iter().collect();
        }
        let v4 = of_family(true).map(|ip| (Ipv4Addr::UNSPECIFIED.into(), ip));
        // A container without IPv6 is reached over IPv6 too, as `localhost` often is; not the other
        // way round.
        let v6 = for_host(Ipv6Addr::UNSPECIFIED.into());
        let has_v6 = of_family(false).is_some() || self.has_ipv6;
        v4.into_iter().chain(v6.filter(|_| has_v6)).collect()
    }
}

fn bind(protocol: Protocol, host_ip: IpAddr, port: u16, serve: bool) -> Result<HeldPort, NetError> {
    let address = SocketAddr::new(host_ip, port);
    let held = if serve {
        hold_to_serve(protocol, address)
    } else {
        hold(protocol, address)
    };
    held.map_err(|e| match e.raw_os_error() {
        Some(libc::EADDRINUSE) => NetError::PortInUse {
            host_ip,
            port,
            protocol,
        },
        Some(libc::EADDRNOTAVAIL) => NetError::AddressNotLocal {
            host_ip,
            port,
            protocol,
        },
        _ => NetError::Socket {
            attempt: format!("bind host port {address}/{protocol}"),
            source: e,
        },
    })
}

fn conflicts(a: &PublishedPort, b: &PublishedPort) -> bool {
    a.protocol == b.protocol
        && a.host_port == b.host_port
        && a.host_ip.is_ipv4() == b.host_ip.is_ipv4()
        && (a.host_ip == b.host_ip || a.host_ip.is_unspecified() || b.host_ip.is_unspecified())
}

impl PublishedPort {
    /// The map and the element that serve this port.
    pub(crate) fn element(&self) -> (&'static str, Element) {
        let (map, key) = self.key();
        let to = Value::ip(self.container_ip).and_port(self.container_port);
        (map, Element::pair(key, to))
    }

    /// The map and the key.
    pub(crate) fn key(&self) -> (&'static str, Value) {
        let proto = Value::proto(self.protocol.number());
        if self.host_ip.is_unspecified() {
            (PUBLISH_ANY, proto.and_port(self.host_port))
        } else {
            (PUBLISH, proto.and_ip(self.host_ip).and_port(self.host_port))
        }
    }
}

/// The kernel's range of ephemeral ports, or its default.
pub(crate) fn ephemeral_range() -> (u16, u16) {
    let path = Path::new("/proc/sys/net/ipv4/ip_local_port_range");
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let mut words = text.split_whitespace().map(str::parse);
    match (words.next(), words.next()) {
        (Some(Ok(low)), Some(Ok(high))) if low <= high => (low, high),
        _ => (32768, 60999),
    }
}

/// Adds (or removes) the elements of these ports.
pub(crate) fn change_published(
    tx: &mut Transaction,
    table: &Table,
    ports: &[&PublishedPort],
    add: bool,
) {
    for port in ports {
        if add {
            let (map, element) = port.element();
            tx.add_elements(table, map, &[element]);
        } else {
            let (map, key) = port.key();
            tx.delete_elements(table, map, &[Element::key(key)]);
        }
    }
}
