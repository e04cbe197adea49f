//! The host's rules that drop VXLAN packets from hosts outside the swarm. VXLAN has no authentication.
//!
//! The rules name this daemon's VNIs, because other daemons on the host may use the same port.

use std::collections::BTreeSet;
use std::net::IpAddr;

use skep_netlink::nft::{Chain, Element, Family, Field, Hook, Set, Table, Transaction, Value};
use skep_netlink::{NetlinkError, Protocol};

use crate::host_namespace::HostNamespace;

const SOURCES: &str = "sources";
/// No rule uses this set. The next daemon reads it.
const VNIS: &str = "vnis";
/// The chain with a rule for each network. Only packets from unknown addresses go through it.
const OTHERS: &str = "others";

/// The packets that are filtered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FilteredPackets {
    pub is_ipv4: bool,
    pub port: u16,
    pub vnis: BTreeSet<u32>,
}

/// The contents of an earlier daemon's table.
#[derive(Debug, Default)]
pub(crate) struct InheritedFilter {
    pub vnis: BTreeSet<u32>,
    pub sources: BTreeSet<IpAddr>,
}

#[derive(Debug, Default)]
pub(crate) struct VxlanFilter {
    /// The table in the kernel, if there is one.
    pub table: Option<Table>,
    /// What its rules match; `None` if they have to be written.
    pub written: Option<FilteredPackets>,
    /// The elements of its set of sources.
    sources: BTreeSet<IpAddr>,
}

impl VxlanFilter {
    /// Reads the table that an earlier daemon has left, if any.
    pub fn open(host: &mut HostNamespace) -> Result<(Self, InheritedFilter), NetlinkError> {
        let mut filter = Self::default();
        let mut inherited = InheritedFilter::default();
        for table in [true, false].map(|is_ipv4| table_of(&host.instance, is_ipv4)) {
            if !host.nft.tables(table.family)?.contains(&table.name) {
                continue;
            }
            let mut elements_of = |set| match host.nft.elements(&table, set) {
                // Another program has changed the table, which must not keep the daemon from starting.
                Err(error) if error.missing() => Ok(Vec::new()),
                read => read,
            };
            for element in elements_of(VNIS)? {
                let bytes = <[u8; 4]>::try_from(element.key.bytes());
                inherited.vnis.extend(bytes.map(u32::from_ne_bytes));
            }
            for element in elements_of(SOURCES)? {
                let bytes = element.key.bytes();
                let sources = &mut inherited.sources;
                sources.extend(<[u8; 4]>::try_from(bytes).map(IpAddr::from));
                sources.extend(<[u8; 16]>::try_from(bytes).map(IpAddr::from));
            }
            filter.table = Some(table);
        }
        Ok((filter, inherited))
    }

    /// Replaces the table in one transaction.
    pub fn write(
        &mut self,
        host: &mut HostNamespace,
        packets: FilteredPackets,
        mut sources: BTreeSet<IpAddr>,
    ) -> Result<(), NetlinkError> {
        self.written = None;
        sources.retain(|source| source.is_ipv4() == packets.is_ipv4);
        let table = table_of(&host.instance, packets.is_ipv4);
        let mut tx = Transaction::new();
        if let Some(old) = self.table.as_ref().filter(|old| **old != table) {
            tx.remove_table(old);
        }
        let vnis = packets.vnis.iter();
        let vnis = Vec::from_iter(vnis.map(|vni| Element::key(Value::number(*vni))));
        let address = Field::address(packets.is_ipv4);
        tx.reset_table(&table)
            .add_set(&table, &Set::plain(VNIS, &[Field::Number]))
            .add_elements(&table, VNIS, &vnis)
            .add_set(&table, &Set::plain(SOURCES, &[address]))
            .add_elements(&table, SOURCES, &elements(&sources));
        let drop_network = |vni: &u32| table.rule().vxlan(packets.port, *vni).drop();
        let drops = packets.vnis.iter().map(drop_network);
        let udp = Protocol::Udp.number();
        let to_port = || table.rule().l4proto(udp).dport(packets.port);
        let input = [
            to_port().address_in(true, SOURCES).accept(),
            to_port().jump(OTHERS),
        ];
        tx.set_chain(&table, &Chain::regular(OTHERS), drops);
        tx.set_chain(&table, &Chain::base("input", Hook::INPUT), input);
        host.nft.commit(tx)?;
        *self = Self {
            table: Some(table),
            written: Some(packets),
            sources,
        };
        Ok(())
    }

    /// Adds or removes these addresses alone.
    pub fn update(
        &mut self,
        host: &mut HostNamespace,
        addresses: &BTreeSet<IpAddr>,
        is_accepted: impl Fn(IpAddr) -> bool,
    ) -> Result<(), NetlinkError> {
        let (Some(table), Some(packets)) = (&self.table, &self.written) else {
            return Ok(());
        };
        let mut added = BTreeSet::new();
        let mut removed = BTreeSet::new();
        for address in addresses.iter().copied() {
            if address.is_ipv4() != packets.is_ipv4 || !is_accepted(address) {
                removed.extend(self.sources.take(&address));
            } else if self.sources.insert(address) {
                added.insert(address);
            }
        }
        let mut tx = Transaction::new();
        tx.add_elements(table, SOURCES, &elements(&added));
        tx.delete_elements(table, SOURCES, &elements(&removed));
        host.nft.commit(tx).inspect_err(|_| self.written = None)
    }

    pub fn remove(&mut self, host: &mut HostNamespace) -> Result<(), NetlinkError> {
        if let Some(table) = &self.table {
            let mut tx = Transaction::new();
            tx.remove_table(table);
            host.nft.commit(tx)?;
        }
        *self = Self::default();
        Ok(())
    }
}

fn table_of(instance: &str, is_ipv4: bool) -> Table {
    let family = if is_ipv4 { Family::Ip } else { Family::Ip6 };
    Table::new(family, format!("skep-{instance}-vxlan"))
}

fn elements(addresses: &BTreeSet<IpAddr>) -> Vec<Element> {
    let element = |address: &IpAddr| Element::key(Value::ip(*address));
    addresses.iter().map(element).collect()
}
