//! The host's rules: published ports lead to tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use skep_netlink::balance::{Balancer, Share};
use skep_netlink::conntrack::{Flow, UDP};
use skep_netlink::nft::{
    Chain, Family, FlowTimeouts, Hook, Key, NftSocket, Rule, Table, Transaction,
};
use skep_netlink::{Cidr, NetlinkError, Protocol};

use super::dockerd::DockerdTasks;
use super::mesh_port::{MeshPort, Target, targets};
use super::routing;
use crate::endpoint_table::NetworkTable;
use crate::stale_connections::FlowFilter;
use crate::vip::used_backends;
use crate::vip::{RetirementReason, retired};

/// The host's table of one family.
#[derive(Debug)]
pub(crate) struct MeshTable {
    table: Table,
    v4: bool,
    interface: String,
    /// The node's address on the ingress network.
    own: Cidr,
    /// The subnets of a network that has grown, as they are in the rules.
    subnets: BTreeSet<Cidr>,
    /// The largest packet that fits the data path.
    mtu: u32,
    /// `None` until this run has written the table once.
    applied: Option<BTreeMap<MeshPort, Target>>,
    of_service: BTreeMap<String, BTreeSet<MeshPort>>,
    /// Ports that are no longer published, by their last service. Its tasks may still have connections, whose packets
    /// need their mark.
    closing: BTreeMap<String, BTreeSet<MeshPort>>,
    balancer: Balancer<MeshPort>,
    dockerd_tasks: DockerdTasks,
}

/// Removes the tables of both families, whether they exist or not.
pub(crate) fn remove_tables(instance: &str, nft: &mut NftSocket) -> Result<(), NetlinkError> {
    let mut tx = Transaction::new();
    for v4 in [true, false] {
        tx.remove_table(&table_of(instance, v4));
    }
    nft.commit(tx)
}

fn table_of(instance: &str, v4: bool) -> Table {
    let family = if v4 { Family::Ip } else { Family::Ip6 };
    Table::new(family, format!("skep-{instance}-ingress"))
}

impl MeshTable {
    pub fn new(instance: &str, interface: &str, own: Cidr, mtu: u32) -> MeshTable {
        MeshTable {
            table: table_of(instance, own.is_ipv4()),
            v4: own.is_ipv4(),
            own,
            subnets: BTreeSet::new(),
            mtu,
            interface: interface.to_owned(),
            applied: None,
            of_service: BTreeMap::new(),
            closing: BTreeMap::new(),
            balancer: Balancer::new(Key::Port, true),
            dockerd_tasks: DockerdTasks::default(),
        }
    }

    pub fn is_v4(&self) -> bool {
        self.v4
    }

    /// Sets the node's address and the MTU. New ones take effect with the next [`MeshTable::apply`].
    pub fn set_interface(&mut self, own: Cidr, mtu: u32) {
        if own != self.own || mtu != self.mtu {
            self.own = own;
            self.mtu = mtu;
            self.lose();
        }
    }

    /// The table, if it ought to be there.
    pub fn written(&self) -> Option<&Table> {
        self.applied.as_ref().map(|_| &self.table)
    }

    /// Notes that the table is not in the kernel any more: the next [`MeshTable::apply`] writes all of it.
    pub fn lose(&mut self) {
        self.applied = None;
        self.of_service.clear();
        self.closing.clear();
    }

    pub fn remove(&mut self, nft: &mut NftSocket) -> Result<(), NetlinkError> {
        let mut tx = Transaction::new();
        tx.remove_table(&self.table);
        self.lose();
        nft.commit(tx)
    }

    /// Brings the host to the table; where it knows the table already, to what it now says of
    /// `services`. Returns which connections are to be deleted, if any.
    pub fn apply(
        &mut self,
        nft: &mut NftSocket,
        table: &NetworkTable,
        services: Option<&BTreeSet<String>>,
    ) -> Result<Option<FlowFilter>, NetlinkError> {
        if self.v4 && self.subnets != *table.subnets() {
            self.subnets.clone_from(table.subnets());
            self.lose();
        }
        let all = || {
            let mut ids = table.service_ids();
            ids.extend(self.of_service.keys().cloned());
            ids.extend(self.closing.keys().cloned());
            ids
        };
        let is_first = self.applied.is_none();
        let ids = match services {
            Some(services) if !is_first => services.clone(),
            _ => all(),
        };
        let had = self.targets_of(&ids);
        let wanted: BTreeMap<MeshPort, Target> = ids
            .iter()
            .flat_map(|id| targets(table, id, self.v4))
            .collect();
        // dockerd's mesh has no IPv6.
        let has_other_dockerds = self.v4 && self.dockerd_tasks.follow(table, &ids);
        let unmarked = self.close_ports(table, &ids, &had, &wanted);
        if had == wanted && unmarked.is_empty() && !is_first && !has_other_dockerds {
            return Ok(None);
        }
        let mut tx = Transaction::new();
        if is_first {
            self.write_frame(&mut tx, FlowTimeouts::probe(nft), &wanted);
        }
        if self.v4 && (is_first || has_other_dockerds) {
            self.dockerd_tasks.write(&mut tx, &self.table);
        }
        let gone = had.keys().filter(|port| !wanted.contains_key(port));
        if self.v4 {
            let new = wanted.keys().filter(|port| !had.contains_key(port));
            routing::change_ports(&mut tx, &self.table, unmarked.iter(), new);
        }
        let mut shares: BTreeMap<MeshPort, Option<Share>> =
            gone.map(|port| (*port, None)).collect();
        let share = |(port, target): (&MeshPort, &Target)| (*port, Some(target.share(*port)));
        shares.extend(wanted.iter().map(share));
        let plan = self.balancer.plan(&mut tx, &self.table, shares);
        if let Err(error) = nft.commit(tx) {
            self.lose();
            return Err(error);
        }
        self.balancer.accept(plan);
        let stale = self.stale(nft, table, &had, &wanted);
        self.note(&had, wanted);
        Ok(stale)
    }

    /// Notes the ports that these services have lost. Returns those that no task can have a connection on any more.
    fn close_ports(
        &mut self,
        table: &NetworkTable,
        ids: &BTreeSet<String>,
        had: &BTreeMap<MeshPort, Target>,
        wanted: &BTreeMap<MeshPort, Target>,
    ) -> BTreeSet<MeshPort> {
        for (port, target) in had.iter().filter(|(port, _)| !wanted.contains_key(port)) {
            self.closing
                .entry(target.owner.clone())
                .or_default()
                .insert(*port);
        }
        self.closing.retain(|_, ports| {
            ports.retain(|port| !wanted.contains_key(port));
            !ports.is_empty()
        });
        let ended = ids.iter().filter(|id| !table.has_tasks(id));
        ended
            .filter_map(|id| self.closing.remove(id))
            .flatten()
            .collect()
    }

    /// The ports that the host has now.
    pub fn ports(&self) -> impl Iterator<Item = MeshPort> + '_ {
        self.applied.iter().flat_map(BTreeMap::keys).copied()
    }

    /// What the host has of these services.
    fn targets_of(&self, ids: &BTreeSet<String>) -> BTreeMap<MeshPort, Target> {
        let ports = ids.iter().filter_map(|id| self.of_service.get(id));
        let applied = self.applied.as_ref();
        ports
            .flatten()
            .filter_map(|port| Some((*port, applied?.get(port)?.clone())))
            .collect()
    }

    fn note(&mut self, had: &BTreeMap<MeshPort, Target>, wanted: BTreeMap<MeshPort, Target>) {
        let applied = self.applied.get_or_insert_default();
        for port in had.keys() {
            applied.remove(port);
        }
        for target in had.values() {
            self.of_service.remove(&target.owner);
        }
        for (port, target) in wanted {
            let owner = target.owner.clone();
            // The message that a port has a new service may come before the one that the old service lost it.
            if let Some(before) = applied.insert(port, target)
                && let Some(ports) = self.of_service.get_mut(&before.owner)
            {
                ports.remove(&port);
            }
            self.of_service.entry(owner).or_default().insert(port);
        }
    }

    fn write_frame(
        &mut self,
        tx: &mut Transaction,
        timeouts: FlowTimeouts,
        wanted: &BTreeMap<MeshPort, Target>,
    ) {
        let (t, ing) = (&self.table, self.interface.as_str());
        tx.reset_table(t);
        self.balancer.write_frame(tx, t, self.v4);
        if self.v4 {
            let loopback = Cidr::new([127, 0, 0, 0].into(), 8);
            let guard = t.rule().iifname(false, "lo").daddr(true, loopback).drop();
            tx.set_chain(t, &Chain::base("raw", Hook::RAW), [guard]);
            let subnets = self.subnets.iter().copied().chain([self.own]);
            routing::write_marks(tx, t, ing, subnets);
        }
        for (name, hook) in [("prerouting", Hook::DNAT), ("output", Hook::DNAT_OUTPUT)] {
            tx.set_chain(
                t,
                &Chain::base(name, hook),
                [self.balancer.rule_for(t.rule().daddr_is_local())],
            );
        }
        let balanced = t.rule().oifname(true, ing).ct_dnat();
        let mut sources = timeouts.write(tx, t, &balanced);
        let earlier = wanted.values().flat_map(|target| &target.service.present);
        sources.extend(used_backends::write(tx, t, &balanced, earlier.copied()));
        // The node itself, 127.0.0.1 too; other clients keep their address.
        let own = t.rule().oifname(true, ing).saddr_is_local();
        sources.push(own.snat_to(self.own.addr));
        if self.v4 {
            DockerdTasks::write_frame(tx, t);
            sources.push(DockerdTasks::rule(t, ing, self.own.addr));
        }
        tx.set_chain(t, &Chain::base("postrouting", Hook::SNAT), sources);
        // Only translated connections and their answers pass, and tasks cannot reach the host over this
        // interface.
        let from = || -> Rule { t.rule().iifname(true, ing) };
        let to = || -> Rule { t.rule().oifname(true, ing) };
        let forward = [
            from().clamp_mss(self.mtu),
            to().clamp_mss(self.mtu),
            from().ct_known().ret(),
            from().drop(),
            to().ct_known().ret(),
            to().ct_dnat().ret(),
            to().drop(),
        ];
        tx.set_chain(t, &Chain::base("forward", Hook::FORWARD), forward);
        let mut input = vec![from().ct_known().ret()];
        if !self.v4 {
            // Neighbour discovery.
            input.push(from().l4proto(58).ret());
        }
        input.push(from().drop());
        tx.set_chain(t, &Chain::base("input", Hook::INPUT), input);
    }

    /// Which connections are to be deleted after this change, if any.
    fn stale(
        &self,
        nft: &mut NftSocket,
        table: &NetworkTable,
        had: &BTreeMap<MeshPort, Target>,
        wanted: &BTreeMap<MeshPort, Target>,
    ) -> Option<FlowFilter> {
        let mut retired_by_port: BTreeMap<(u8, u16), BTreeMap<IpAddr, RetirementReason>> =
            BTreeMap::new();
        for (port, old) in had {
            let closed = (!wanted.contains_key(port)).then(|| {
                let mut service = table.balanced(&old.owner, self.v4).unwrap_or_default();
                service.backends.clear();
                service
            });
            let new = wanted.get(port).map(|new| &*new.service);
            let retired = retired(&old.service, new.or(closed.as_ref()));
            let retired: BTreeMap<IpAddr, RetirementReason> = retired.into_iter().collect();
            if !retired.is_empty() {
                retired_by_port.insert(port.key_of_flow(), retired);
            }
        }
        // A UDP flow keeps its backend, or its lack of one, until it is deleted.
        let is_new = |(port, target): &(&MeshPort, &Target)| {
            let old = had.get(port).filter(|_| self.applied.is_some());
            old.is_none_or(|old| target.service.has_first_backends(&old.service))
        };
        let udp = wanted.iter().filter(|(p, _)| p.protocol == Protocol::Udp);
        let new_udp: BTreeMap<u16, BTreeSet<IpAddr>> = udp
            .filter(is_new)
            .map(|(port, target)| {
                let backends = target.service.backends.iter().copied().collect();
                (port.published, backends)
            })
            .collect();
        let backends = retired_by_port
            .values()
            .flatten()
            .map(|(ip, why)| (*ip, *why));
        let is_used = used_backends::have_connections(nft, &self.table, backends).unwrap_or(true);
        if !is_used && new_udp.is_empty() {
            return None;
        }
        let is_stale = move |flow: &Flow| {
            let retired = retired_by_port.get(&(flow.protocol, flow.destination_port));
            let reason = retired.and_then(|retired| retired.get(&flow.reply_source));
            let backends = new_udp.get(&flow.destination_port);
            let is_elsewhere = backends.is_some_and(|it| !it.contains(&flow.reply_source));
            reason.is_some_and(|reason| reason.deletes(flow))
                || (flow.protocol == UDP && is_elsewhere)
        };
        Some(Box::new(is_stale))
    }
}
