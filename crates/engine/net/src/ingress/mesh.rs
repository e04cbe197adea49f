//! This node's part in the routing mesh: the rules of its published ports, and sockets that reserve them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use skep_netlink::Cidr;
use skep_netlink::nft::Table;

use super::mesh_port::MeshPort;
use super::rules::MeshTable;
use super::{IngressSpec, device, routing};
use crate::endpoint_table::NetworkTable;
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::publish::{HeldPort, hold};

#[derive(Debug)]
pub(crate) struct Ingress {
    spec: IngressSpec,
    /// The host's interface on the ingress network.
    pub interface: String,
    tables: Vec<MeshTable>,
    /// The largest packet that fits the data path.
    mtu: u32,
    /// Sockets in both families; `None` for ports that another process has.
    reserved: BTreeMap<MeshPort, Option<[HeldPort; 2]>>,
}

impl Ingress {
    /// `rules` says whether there are to be rules, for IPv4 and for IPv6. `mtu` is the largest packet that
    /// fits the data path.
    pub fn new(instance: &str, rules: [bool; 2], spec: &IngressSpec, mtu: u32) -> Ingress {
        let interface = device::name(instance);
        let table = |v4: bool| {
            let own = spec.node_addresses.iter().find(|a| a.is_ipv4() == v4)?;
            rules[usize::from(!v4)].then(|| MeshTable::new(instance, &interface, *own, mtu))
        };
        let tables = [true, false].into_iter().filter_map(table);
        Ingress {
            spec: spec.clone(),
            tables: tables.collect(),
            interface,
            mtu,
            reserved: BTreeMap::new(),
        }
    }

    pub fn network_id(&self) -> &str {
        &self.spec.network_id
    }

    /// The host's own addresses on the network.
    pub fn addresses(&self) -> &[Cidr] {
        &self.spec.node_addresses
    }

    pub fn spec(&self) -> &IngressSpec {
        &self.spec
    }

    /// Takes over another specification or MTU, for which the interface is there already.
    pub fn set_spec(&mut self, spec: &IngressSpec, mtu: u32) {
        self.mtu = mtu;
        for table in &mut self.tables {
            let mut own = spec.node_addresses.iter();
            if let Some(own) = own.find(|own| own.is_ipv4() == table.is_v4()) {
                table.set_interface(*own, mtu);
            }
        }
        self.spec = spec.clone();
    }

    /// Removes the node from the mesh.
    pub fn close(mut self, host: &mut HostNamespace) -> Result<(), NetError> {
        let failed = || NetError::netlink("leave the ingress network");
        let tables = self.tables.iter_mut();
        let removed = tables.map(|table| table.remove(&mut host.nft).map_err(failed()));
        let tables = NetError::collect(removed);
        let interface = host.route.delete_link(&self.interface).map_err(failed());
        let rules = routing::remove_policy_rules(&mut host.route, &host.instance);
        NetError::collect([tables, interface, rules.map_err(failed())])
    }

    /// Brings the host's rules to the endpoint table, or to what it now says of these services.
    pub fn apply(
        &mut self,
        host: &mut HostNamespace,
        table: &NetworkTable,
        services: Option<&BTreeSet<String>>,
    ) -> Result<(), NetError> {
        if services.is_none() {
            let (route, subnets) = (&mut host.route, table.subnets());
            let added =
                routing::add_subnets(route, &host.instance, &self.interface, subnets, self.mtu);
            added.map_err(NetError::netlink("add the routes to the ingress network"))?;
        }
        for mesh in &mut self.tables {
            let stale = match mesh.apply(&mut host.nft, table, services) {
                // Another program removed the table.
                Err(error) if error.missing() => mesh.apply(&mut host.nft, table, None),
                other => other,
            };
            let stale = stale.map_err(NetError::netlink("set published ports of the mesh"))?;
            if let Some(is_stale) = stale {
                host.delete_connections(mesh.is_v4(), is_stale);
            }
        }
        Ok(())
    }

    /// Binds the mesh's ports that are free on the host, so that no other process can use them.
    pub fn reserve_ports(&mut self, host: &HostNamespace) -> Result<(), NetError> {
        let ports: BTreeSet<MeshPort> = self.tables.iter().flat_map(MeshTable::ports).collect();
        let has_all =
            self.reserved.values().all(Option::is_some) && self.reserved.keys().eq(&ports);
        if !has_all {
            host.netns.run(|| self.bind(&ports))?;
        }
        Ok(())
    }

    /// The mesh's ports that other processes have bound.
    pub fn busy_ports(&self) -> impl Iterator<Item = MeshPort> {
        let reserved = self.reserved.iter();
        let busy = reserved.filter(|(_, sockets)| sockets.is_none());
        busy.map(|(port, _)| *port)
    }

    fn bind(&mut self, ports: &BTreeSet<MeshPort>) {
        self.reserved
            .retain(|port, sockets| ports.contains(port) && sockets.is_some());
        for port in ports {
            let bind = |any: IpAddr| hold(port.protocol, SocketAddr::new(any, port.published)).ok();
            self.reserved.entry(*port).or_insert_with(|| {
                let v4 = bind(Ipv4Addr::UNSPECIFIED.into())?;
                // If this host has no IPv6, no other process can bind the port there either.
                let v6 = bind(Ipv6Addr::UNSPECIFIED.into())?;
                Some([v4, v6])
            });
        }
    }

    /// The tables that ought to be in the kernel.
    pub fn written_tables(&self) -> impl Iterator<Item = Table> {
        self.tables.iter().filter_map(MeshTable::written).cloned()
    }

    /// Notes that these tables are gone. Returns whether one of them is the mesh's.
    pub fn lose(&mut self, gone: &[Table]) -> bool {
        let tables = self.tables.iter_mut();
        let lost = tables.filter(|mesh| mesh.written().is_some_and(|t| gone.contains(t)));
        lost.map(MeshTable::lose).count() > 0
    }
}
