//! What the daemon knows of the kernel's network, in parts, and the operations that reach several of them.

mod networks;
mod routing;
mod tunnel;

use std::collections::BTreeSet;
use std::time::Instant;

use skep_netlink::nft::{Family, Table};
use skep_objects::skep_v1::{EndpointsMessage, TunnelPlan};

use self::routing::RoutingLosses;
use crate::containers::Containers;
use crate::dns::{DnsSpec, DnsStarter};
use crate::endpoint::{AttachedEndpoint, Endpoint, EndpointSpec};
use crate::error::NetError;
use crate::firewall::LostRules;
use crate::host_namespace::HostNamespace;
use crate::ingress::TaskRules;
use crate::local_networks::LocalNetworks;
use crate::swarm_networks::SwarmNetworks;
use crate::table_sync::TableSync;
use crate::warning::Warning;

#[derive(Debug)]
pub(crate) struct State {
    pub host: HostNamespace,
    pub containers: Containers,
    pub local: LocalNetworks,
    pub swarm: SwarmNetworks,
    pub dns: DnsStarter,
    pub routing_losses: RoutingLosses,
}

impl State {
    fn sync(&mut self) -> TableSync<'_> {
        TableSync {
            host: &mut self.host,
            containers: &mut self.containers,
            swarm: &mut self.swarm,
            directory: &self.dns.directory,
        }
    }

    /// The current warnings about degraded features.
    pub fn warnings(&mut self) -> BTreeSet<Warning> {
        let mut warnings = self.local.warnings.clone();
        warnings.extend(self.swarm.warnings());
        warnings.extend(self.routing_losses.warnings());
        for (id, sandbox) in &mut self.containers.sandboxes {
            if sandbox.mesh.has_overflowed(&mut sandbox.nft) {
                let container_id = id.clone();
                warnings.insert(Warning::UdpFlowsFull { container_id });
            }
        }
        for (id, overlay) in &mut self.swarm.overlays {
            let router = overlay.namespace.as_mut().and_then(|it| it.router.as_mut());
            if router.is_some_and(|it| it.has_overflowed()) {
                let network_id = id.clone();
                warnings.insert(Warning::AddressPairsFull { network_id });
            }
        }
        warnings
    }

    /// Makes the names of a network known that was ensured, or that another program has made.
    pub fn serve_names(&mut self, network_id: &str, name: &str) {
        if self.dns.directory.add(network_id, name) {
            self.sync().names(network_id);
        }
    }

    /// Joins a container's namespace to a network.
    pub fn attach(&mut self, spec: &EndpointSpec) -> Result<Endpoint, NetError> {
        let start = Instant::now();
        let spec = &EndpointSpec {
            addresses: self.host.usable(&spec.addresses),
            ..spec.clone()
        };
        if let Some(known) = self.containers.endpoints.get(&spec.endpoint_id)
            && known.spec == *spec
        {
            return Ok(known.endpoint.clone());
        }
        self.local.reclaim_addresses(&mut self.host, spec)?;
        let sandbox = self.containers.sandbox(&spec.netns)?;
        let attached = match self.swarm.overlays.contains_key(&spec.network_id) {
            true => self.swarm.attach(&self.host, sandbox, spec)?,
            false => self.local.attach(&mut self.host, sandbox, spec)?,
        };
        let endpoint = attached.endpoint.clone();
        self.containers.add(attached)?;
        self.sync().endpoint(spec)?;
        tracing::debug!(network.id = %spec.network_id, interface = %endpoint.ifname, duration = ?start.elapsed(), "a container is connected to a network");
        Ok(endpoint)
    }

    /// Removes an endpoint. An unknown one is not an error.
    pub fn detach(&mut self, endpoint_id: &str) -> Result<(), NetError> {
        self.release(endpoint_id, Self::remove_interface)
    }

    /// Forgets an endpoint after `remove` took it from the kernel.
    fn release(
        &mut self,
        endpoint_id: &str,
        remove: impl FnOnce(&mut State, &AttachedEndpoint) -> Result<(), NetError>,
    ) -> Result<(), NetError> {
        let Some(attached) = self.containers.remove(endpoint_id) else {
            return Ok(());
        };
        let (network_id, netns) = (&attached.spec.network_id, &attached.spec.netns);
        if self.swarm.is_ingress(network_id)
            && let Ok(sandbox) = self.containers.sandbox(netns)
        {
            // The rules name the interface that is removed now.
            sandbox.mesh = TaskRules::default();
        }
        NetError::collect([
            self.swarm.remove_endpoint(&attached),
            self.local.close_links(&mut self.host, &attached),
            remove(self, &attached),
            self.containers.set_default_routes(netns),
            self.close_namespace_if_unused(network_id),
            self.sync().endpoint(&attached.spec),
        ])
    }

    fn remove_interface(&mut self, attached: &AttachedEndpoint) -> Result<(), NetError> {
        let endpoint = &attached.endpoint;
        let overlay = self.swarm.overlays.get_mut(&attached.spec.network_id);
        let (route, name) = if endpoint.peer_ifname.is_empty() {
            // A macvlan's interface is in the container and nowhere else.
            let Ok(sandbox) = self.containers.sandbox(&attached.spec.netns) else {
                return Ok(());
            };
            if attached.spec.given.is_some() {
                return LocalNetworks::detach_given(&self.host, sandbox, attached);
            }
            (&mut sandbox.route, &endpoint.ifname)
        } else if let Some(overlay) = overlay {
            let Some(namespace) = &mut overlay.namespace else {
                return Ok(());
            };
            (&mut namespace.route, &endpoint.peer_ifname)
        } else {
            (&mut self.host.route, &endpoint.peer_ifname)
        };
        let failed = NetError::netlink(format!("remove interface {name}"));
        route.delete_link(name).map_err(failed)
    }

    /// Detaches all endpoints of a namespace that is being removed. The kernel removes their interfaces
    /// with the namespace, in batches. Removing each one would wait for every CPU.
    pub fn release_namespace(&mut self, netns: &str) -> Result<(), NetError> {
        let Some(sandbox) = self.containers.sandboxes.get(netns) else {
            return Ok(());
        };
        let endpoints = sandbox.endpoints.clone().into_iter();
        let released = NetError::collect(endpoints.map(|endpoint| {
            self.release(&endpoint, |state, attached| {
                state.containers.remove_addresses(attached)
            })
        }));
        // Its sockets would keep the namespace.
        self.containers.sandboxes.remove(netns);
        released
    }

    /// Replaces the names of an endpoint (`docker rename`).
    pub fn rename(&mut self, endpoint_id: &str, names: Vec<String>) -> Result<(), NetError> {
        if let Some(attached) = self.containers.endpoints.get_mut(endpoint_id) {
            attached.spec.names = names;
            let spec = attached.spec.clone();
            self.sync().endpoint_names(&spec);
        }
        Ok(())
    }

    /// Starts the name server of a namespace, or changes its settings.
    pub fn serve_dns(&mut self, netns: &str, spec: &DnsSpec) -> Result<(), NetError> {
        let networks = self.sync().named_networks(netns);
        let sandbox = self.containers.sandbox(netns)?;
        match &sandbox.dns {
            Some(server) => server.set_spec(spec),
            None => {
                let inherited = sandbox.inherited_dns.take();
                let (netns, nft) = (&sandbox.netns, &mut sandbox.nft);
                sandbox.dns = Some(self.dns.start(netns, nft, spec, networks, inherited)?);
            }
        }
        Ok(())
    }

    fn close_namespace_if_unused(&mut self, network_id: &str) -> Result<(), NetError> {
        let is_used = self.containers.endpoints_on(network_id).next().is_some()
            || !self.swarm.host_addresses_on(network_id).is_empty();
        if is_used || !self.swarm.overlays.contains_key(network_id) {
            return Ok(());
        }
        self.swarm.close_namespace(&mut self.host, network_id)
    }

    /// Merges a message of the managers into the endpoint tables and brings the kernel and the
    /// names to them. When this returns, traffic follows the tables.
    pub fn apply_endpoints(&mut self, message: &EndpointsMessage) -> Result<(), NetError> {
        let mut closed = Ok(());
        if message.requires_tunnel && self.swarm.plan.is_none() {
            closed = self.set_tunnel_plan(TunnelPlan::without_peers(), false);
        }
        let removed = self.swarm.tables_missing_in(message);
        let networks = removed.iter().chain(&message.networks);
        let applied = NetError::collect(networks.map(|network| self.sync().apply(network)));
        self.swarm.store(message);
        NetError::collect([closed, applied])
    }

    /// Puts back what another program removed of the host's rules.
    pub fn restore_rules(&mut self, lost: &LostRules) -> Result<(), NetError> {
        let mut gone = lost.tables.clone();
        if lost.is_unknown {
            gone.extend(self.missing_tables()?);
        }
        let is_host = self.local.rules.written().iter().any(|t| gone.contains(t));
        // Without these, packets of encrypted networks leave as they are.
        let ipsec = self.swarm.restore_ipsec(&mut self.host, &gone);
        let mut results = vec![self.swarm.restore_filter(&mut self.host, &gone)];
        // Before the ports are published again: nothing is to be reachable that other firewalls block.
        if is_host || lost.passage || lost.is_unknown {
            results.push(self.local.pass_other_firewalls(&mut self.host, false));
        }
        if is_host {
            results.push(self.local.rewrite_tables(&mut self.host));
        }
        let mesh = self.swarm.restore_ingress(&mut self.host, &gone);
        if is_host || matches!(mesh, Ok(true)) || matches!(ipsec, Ok(true)) {
            tracing::warn!(program = %lost.program, "another program removed this daemon's firewall tables; restoring them");
        }
        results.extend([mesh.map(drop), ipsec.map(drop)]);
        NetError::collect(results)
    }

    /// Tables that ought to be there and are not.
    fn missing_tables(&mut self) -> Result<Vec<Table>, NetError> {
        let mut tables = self.local.rules.written();
        let ingress = self.swarm.ingress.iter();
        tables.extend(ingress.flat_map(|ingress| ingress.written_tables()));
        tables.extend(self.swarm.ipsec_table(&self.host));
        tables.extend(self.swarm.filter_table());
        for family in [Family::Ip, Family::Ip6] {
            let found = self.host.nft.tables(family);
            let found = found.map_err(NetError::netlink("look for firewall tables"))?;
            tables.retain(|t| t.family != family || !found.contains(&t.name));
        }
        Ok(tables)
    }
}
