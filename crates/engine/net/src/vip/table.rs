//! The rules that translate service addresses to tasks, in one namespace.
//!
//! ```text
//! table ip skep {
//!   maps and chains of `balance`, by ip daddr
//!   chain balance { type nat hook prerouting or output; ip daddr map @lanes vmap @chains }
//! }
//! ```
//! Each service is changed in one transaction. Connections keep their backend as long as it exists.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use skep_netlink::balance::{Balancer, Share};
use skep_netlink::nft::{
    Chain, End, Family, Field, FlowTimeouts, Hook, Key, NftSocket, Set, Table, Transaction, Value,
};
use skep_netlink::{Cidr, NetlinkError, Netns};

use super::retired_backends::{flows_to_unknown_backends, stale_flows};
use super::used_backends;
use super::{ServiceChanges, Services, retired};
use crate::endpoint_table::BalancedService;
use crate::stale_connections::{FlowFilter, StaleConnections};

const NAME: &str = "skep";
/// Has each client's address twice, so that a lookup can compare a packet's two addresses.
const CLIENTS: &str = "clients";
const CLIENT_TIMEOUT_MS: u64 = 60_000;

/// Whose namespace has the rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    /// They translate what the namespace routes.
    Network,
    /// They translate what the namespace sends.
    Container,
}

/// What follows from a change of services.
#[derive(Debug, Default)]
pub(crate) struct Applied {
    pub stale: Vec<StaleConnections>,
    pub added: BTreeSet<IpAddr>,
    pub removed: BTreeSet<IpAddr>,
}

/// The tables of both families in one namespace.
#[derive(Debug)]
pub(crate) struct VipTables {
    netns: Netns,
    families: [VipTable; 2],
}

impl VipTables {
    /// For a namespace without tables (`is_empty`), or for one that may have some.
    pub fn new(netns: Netns, place: Place, is_empty: bool) -> VipTables {
        let families = [true, false].map(|v4| VipTable::new(v4, place, is_empty));
        VipTables { netns, families }
    }

    /// Whether the namespace has a table, of this daemon or an earlier one.
    pub fn exist(nft: &mut NftSocket) -> Result<bool, NetlinkError> {
        let names = [nft.tables(Family::Ip)?, nft.tables(Family::Ip6)?];
        Ok(names.iter().flatten().any(|name| name == NAME))
    }

    /// Whether nothing is known of the namespace yet: it needs [`VipTables::set`].
    pub fn is_unknown(&self) -> bool {
        self.families.iter().any(|table| table.applied.is_none())
    }

    pub fn addresses(&self) -> BTreeSet<IpAddr> {
        let tables = self.families.iter().flat_map(|table| &table.applied);
        tables.flat_map(addresses_of).collect()
    }

    /// Brings the namespace to these services, IPv4 and IPv6, and no others.
    pub fn set(
        &mut self,
        nft: &mut NftSocket,
        all: [Services; 2],
    ) -> Result<Applied, NetlinkError> {
        let mut applied = Applied::default();
        for (table, services) in self.families.iter_mut().zip(all) {
            let known = table.applied.iter().flat_map(BTreeMap::keys);
            let mut changes: ServiceChanges = known.map(|id| (id.clone(), None)).collect();
            changes.extend(services.into_iter().map(|(id, new)| (id, Some(new))));
            table.update(nft, &self.netns, &changes, &mut applied)?;
        }
        Ok(applied)
    }

    /// The same where only these services may have changed, and the others are known.
    pub fn change(
        &mut self,
        nft: &mut NftSocket,
        changes: &[ServiceChanges; 2],
    ) -> Result<Applied, NetlinkError> {
        let mut applied = Applied::default();
        for (table, changes) in self.families.iter_mut().zip(changes) {
            table.update(nft, &self.netns, changes, &mut applied)?;
        }
        Ok(applied)
    }
}

/// Services of one family, as the kernel has them.
#[derive(Debug)]
struct VipTable {
    table: Table,
    place: Place,
    /// Whether this run has written the table.
    is_written: bool,
    /// `None` until this run knows what the namespace has.
    applied: Option<Services>,
    balancer: Balancer<String>,
}

impl VipTable {
    fn new(v4: bool, place: Place, is_empty: bool) -> VipTable {
        VipTable {
            table: Table::new(if v4 { Family::Ip } else { Family::Ip6 }, NAME),
            place,
            is_written: false,
            applied: is_empty.then(Services::new),
            balancer: Balancer::new(Key::Address, false),
        }
    }

    fn is_v4(&self) -> bool {
        self.table.family == Family::Ip
    }

    fn update(
        &mut self,
        nft: &mut NftSocket,
        netns: &Netns,
        changes: &ServiceChanges,
        out: &mut Applied,
    ) -> Result<(), NetlinkError> {
        let (mut had, mut wanted) = (Services::new(), Services::new());
        // The tasks of a removed service finish their connections.
        let mut remaining = Services::new();
        for (id, new) in changes {
            remaining.extend(new.clone().map(|service| (id.clone(), service)));
            let new = new.as_ref().filter(|service| !service.vips.is_empty());
            let old = self.applied.as_ref().and_then(|all| all.get(id));
            if old != new {
                had.extend(old.map(|old| (id.clone(), Arc::clone(old))));
                wanted.extend(new.map(|new| (id.clone(), Arc::clone(new))));
            }
        }
        if had.is_empty() && wanted.is_empty() {
            return self.drop_leftovers(nft);
        }
        self.write(nft, &had, &wanted)?;
        let stale = match self.applied {
            Some(_) => self.stale(nft, &had, &remaining),
            None => Some(flows_to_unknown_backends(&wanted)),
        };
        out.stale.extend(stale.map(|is_stale| StaleConnections {
            netns: netns.clone(),
            v4: self.is_v4(),
            is_stale,
        }));
        let (before, now) = (addresses_of(&had), addresses_of(&wanted));
        out.added.extend(now.difference(&before));
        out.removed.extend(before.difference(&now));
        let applied = self.applied.get_or_insert_default();
        for id in had.keys() {
            applied.remove(id);
        }
        applied.extend(wanted);
        Ok(())
    }

    fn write(
        &mut self,
        nft: &mut NftSocket,
        had: &Services,
        wanted: &Services,
    ) -> Result<(), NetlinkError> {
        let mut tx = Transaction::new();
        if !self.is_written {
            self.write_frame(&mut tx, FlowTimeouts::probe(nft), wanted);
        }
        let mut shares: BTreeMap<_, _> = had.keys().map(|id| (id.clone(), None)).collect();
        shares.extend(wanted.iter().map(|(id, it)| (id.clone(), Some(share(it)))));
        let plan = self.balancer.plan(&mut tx, &self.table, shares);
        nft.commit(tx)?;
        self.is_written = true;
        self.balancer.accept(plan);
        Ok(())
    }

    /// Which connections are to be deleted after this change, if any.
    fn stale(&self, nft: &mut NftSocket, old: &Services, new: &Services) -> Option<FlowFilter> {
        let is_stale = stale_flows(old, new)?;
        let pairs = || {
            old.iter()
                .map(|(id, old)| (old, new.get(id).map(Arc::as_ref)))
        };
        let backends = pairs().flat_map(|(old, new)| retired(old, new));
        let is_used = used_backends::have_connections(nft, &self.table, backends).unwrap_or(true);
        // Only in a container are refused packets tracked.
        let had_refused = self.place == Place::Container
            && pairs().any(|(old, new)| new.is_some_and(|new| new.has_first_backends(old)));
        (is_used || had_refused).then_some(is_stale)
    }

    /// An earlier run may have left services that are not there any more.
    fn drop_leftovers(&mut self, nft: &mut NftSocket) -> Result<(), NetlinkError> {
        if self.applied.is_none() {
            let mut tx = Transaction::new();
            tx.remove_table(&self.table);
            nft.commit(tx)?;
            self.applied = Some(Services::new());
        }
        Ok(())
    }

    fn write_frame(&mut self, tx: &mut Transaction, timeouts: FlowTimeouts, services: &Services) {
        let (t, v4) = (&self.table, self.is_v4());
        tx.reset_table(t);
        self.balancer.write_frame(tx, t, v4);
        let hook = match self.place {
            Place::Network => Hook::DNAT,
            Place::Container => Hook::DNAT_OUTPUT,
        };
        // The second turns connection tracking on where no rule translates.
        let rules = [self.balancer.rule(t), t.rule().ct_reply(true).ret()];
        tx.set_chain(t, &Chain::base("balance", hook), rules);
        // Queries to a container's name server are translated too.
        let mut balanced = t.rule().ct_dnat();
        if v4 {
            balanced = balanced.daddr(false, Cidr::new([127, 0, 0, 0].into(), 8));
        }
        let mut rules = timeouts.write(tx, t, &balanced);
        let earlier = services.values().filter(|_| self.applied.is_none());
        let earlier = earlier.flat_map(|service| &service.present).copied();
        rules.extend(used_backends::write(tx, t, &balanced, earlier));
        if self.place == Place::Network {
            // A task that is its own backend would drop a packet from its own address.
            let key = [Field::address(v4); 2];
            tx.add_set(t, &Set::dynamic(CLIENTS, &key, CLIENT_TIMEOUT_MS));
            let client = balanced.remember_addresses(&[End::Source; 2], CLIENTS);
            let to_itself = client.addresses_in(&[End::Source, End::Destination], CLIENTS);
            rules.push(to_itself.snat_to_original_destination());
        }
        tx.set_chain(t, &Chain::base("balanced", Hook::SNAT), rules);
    }
}

fn addresses_of(services: &Services) -> BTreeSet<IpAddr> {
    services.values().flat_map(|it| &it.vips).copied().collect()
}

fn share(service: &BalancedService) -> Share {
    Share {
        keys: service.vips.iter().map(|vip| Value::ip(*vip)).collect(),
        backends: service.backends.iter().map(|ip| Value::ip(*ip)).collect(),
    }
}
