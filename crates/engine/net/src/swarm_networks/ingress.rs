//! Connects this node to the routing mesh, and keeps its rules in sync with the endpoint table.

use std::collections::BTreeSet;

use skep_netlink::nft::Table;
use skep_netlink::{Cidr, Protocol};

use super::SwarmNetworks;
use crate::endpoint::EndpointSpec;
use crate::endpoint_table::NetworkTable;
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::ingress::{ForwardedPorts, Ingress, IngressSpec, ensure_interface, ingress_ports};

impl SwarmNetworks {
    /// Puts this node on the ingress network. `rules` says whether there are to be firewall rules, for IPv4 and
    /// for IPv6.
    pub fn ensure_ingress(
        &mut self,
        host: &mut HostNamespace,
        spec: &IngressSpec,
        rules: [bool; 2],
    ) -> Result<(), NetError> {
        let mtu = self.mtu_of(&spec.network_id)?;
        let namespace = self.open_namespace(&spec.network_id)?;
        ensure_interface(host, spec, namespace, mtu)?;
        match &mut self.ingress {
            Some(ingress) => ingress.set_spec(spec, mtu.path),
            None => self.ingress = Some(Ingress::new(&host.instance, rules, spec, mtu.path)),
        }
        Ok(())
    }

    /// Takes this node off the ingress network. Its namespace may be without use then.
    pub fn remove_ingress(&mut self, host: &mut HostNamespace) -> Result<(), NetError> {
        self.ingress
            .take()
            .map_or(Ok(()), |ingress| ingress.close(host))
    }

    /// The host's own addresses on a network, if it is on it.
    pub fn host_addresses_on(&self, network_id: &str) -> &[Cidr] {
        match &self.ingress {
            Some(ingress) if ingress.network_id() == network_id => ingress.addresses(),
            _ => &[],
        }
    }

    /// Brings the host's rules to the ingress network's table, or to what it now says of these services.
    pub fn sync_ingress(
        &mut self,
        host: &mut HostNamespace,
        services: Option<&BTreeSet<String>>,
    ) -> Result<(), NetError> {
        let Some(ingress) = &mut self.ingress else {
            return Ok(());
        };
        // After a restart, before the managers have sent the table, the rules in the kernel serve on.
        let Some(table) = self.tables.get(ingress.network_id()) else {
            return Ok(());
        };
        ingress.apply(host, table, services)?;
        ingress.reserve_ports(host)
    }

    /// Writes the mesh's tables again if they are among those that are gone. Returns whether they are.
    pub fn restore_ingress(
        &mut self,
        host: &mut HostNamespace,
        gone: &[Table],
    ) -> Result<bool, NetError> {
        let ingress = self.ingress.as_mut();
        let is_lost = ingress.is_some_and(|ingress| ingress.lose(gone));
        if is_lost {
            self.sync_ingress(host, None)?;
        }
        Ok(is_lost)
    }

    /// The ports that the mesh may reach of a task on the ingress network. `None` before the managers have sent
    /// the table.
    pub fn mesh_ports_of(&self, spec: &EndpointSpec) -> Option<BTreeSet<(Protocol, u16)>> {
        let table = self.tables.get(&spec.network_id)?;
        let task = spec.addresses.iter().find_map(|it| table.task_at(it.addr));
        let service = task.and_then(|task| table.service(&task.service_id));
        let ports = service.map(|it| it.ports.as_slice()).unwrap_or_default();
        let targets = ingress_ports(ports).map(|(port, target)| (port.protocol, target));
        // The reverse proxies of all nodes may reach ports that are not published.
        let named = ports.iter().filter(|port| port.published_port == 0);
        let named = named.map(|port| port.target_port);
        let named = named.chain(task.map(|task| task.exposed_port));
        let named = named.filter_map(|port| u16::try_from(port).ok().filter(|it| *it != 0));
        Some(
            targets
                .chain(named.map(|port| (Protocol::Tcp, port)))
                .collect(),
        )
    }

    /// What dockerd nodes forward to a task on the ingress network.
    pub fn forwarded_ports_of(&self, spec: &EndpointSpec) -> ForwardedPorts {
        let table = self.tables.get(&spec.network_id);
        let nodes = table.map(NetworkTable::dockerd_nodes).unwrap_or_default();
        let Some(table) = table.filter(|_| !nodes.is_empty()) else {
            return ForwardedPorts::default();
        };
        let task = spec.addresses.iter().find_map(|it| table.task_at(it.addr));
        let service = task.and_then(|task| table.service(&task.service_id));
        let ports = service.map(|it| it.ports.as_slice()).unwrap_or_default();
        let ports =
            ingress_ports(ports).map(|(port, target)| ((port.protocol, port.published), target));
        ForwardedPorts {
            nodes,
            ports: ports.collect(),
        }
    }
}
