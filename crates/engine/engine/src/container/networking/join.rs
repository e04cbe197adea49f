//! Connects a container to its networks at its start and disconnects it when it exits.

use std::net::IpAddr;
use std::time::Instant;

use skep_net::DnsSpec;
use skep_objects::api::container::HostConfig;
use skep_objects::api::network::EndpointSettings;
use skep_objects::labels;

use super::gateway_networks::{GatewayNetworks, published_at};
use super::plan::NetworkPlan;
use super::{GATEWAY_ENDPOINT, Networking, ports};
use crate::container::files::etc_files::Resolver;
use crate::error::Result;
use crate::network::{JoinedLease, Lease, Member, Publishing};
use crate::record::{Record, RunState};

impl Networking {
    /// Creates interfaces, published ports and the name server. After a failure,
    /// [`Self::leave`] removes what was created.
    pub(in crate::container) async fn join(
        &self,
        record: &Record,
        plan: NetworkPlan,
        state: &mut RunState,
    ) -> Result<()> {
        let begun = Instant::now();
        let is_own = !plan.own.is_empty();
        state.netns.clone_from(&plan.own);
        let gateways = GatewayNetworks::of_leases(&plan.leases);
        let (mut ips, mut publishing) = (Vec::new(), Publishing::default());
        let mut leases = plan.leases.into_iter();
        while let Some((name, lease)) = leases.next() {
            // That a plugin's network leads outside is known only once it is joined.
            let leads_out = |settings: &EndpointSettings| !settings.gateway.is_empty();
            if name == GATEWAY_ENDPOINT && state.endpoints.values().any(leads_out) {
                self.networks.give_back(&lease);
                continue;
            }
            // Ports cannot be published without a route to the outside.
            let leads = gateways.by(&name);
            let own = lease.addresses.iter().map(|cidr| cidr.addr);
            let published = published_at(&lease.network, leads, own);
            if !published.is_empty() {
                publishing.take(&self.networks.publishing(&lease.network)?, leads);
                ips.extend(published);
            }
            match self.join_lease(lease, &plan.member, leads).await {
                Ok(joined) => state.endpoints.insert(name, joined.settings),
                Err(error) => {
                    leases.for_each(|(_, lease)| self.networks.give_back(&lease));
                    return Err(error);
                }
            };
        }
        if plan.resolver == Resolver::Embedded {
            self.serve_names(record).await?;
        }
        self.publish_ports(record, &record.host_config, &ips, &publishing, state)
            .await?;
        if record.has_links() {
            self.open_links(record, state).await?;
        }
        if is_own {
            self.metrics.networks.allocate.since(begun);
        }
        Ok(())
    }

    pub(in crate::container) async fn join_lease(
        &self,
        lease: Lease,
        member: &Member,
        leads: [bool; 2],
    ) -> Result<JoinedLease> {
        let begun = Instant::now();
        let joined = self.networks.join(lease, member, leads).await?;
        self.metrics.networks.connect.since(begun);
        Ok(joined)
    }

    pub(in crate::container) async fn serve_names(&self, record: &Record) -> Result<()> {
        let spec = self.dns_spec(record);
        let netns = record.id.clone();
        self.networks
            .kernel("serve names", move |net| net.serve_dns(&netns, &spec))
            .await
    }

    fn dns_spec(&self, record: &Record) -> DnsSpec {
        let internal = |name: &String, settings: &EndpointSettings| {
            self.network_of(name, settings).is_ok_and(|n| n.internal)
        };
        let label = |name| record.config.labels.as_ref()?.get(name).cloned();
        DnsSpec {
            stack: label(labels::STACK).unwrap_or_default().to_lowercase(),
            service_id: label(labels::SERVICE_ID).unwrap_or_default(),
            task_id: label(labels::TASK_ID).unwrap_or_default(),
            upstreams: record
                .host_config
                .dns
                .iter()
                .flatten()
                .filter_map(|ip| ip.parse().ok())
                .collect(),
            links: self.link_aliases(record),
            no_forward: !record.endpoints.is_empty()
                && record
                    .endpoints
                    .iter()
                    .all(|(name, settings)| internal(name, settings)),
        }
    }

    pub(in crate::container) async fn publish_ports(
        &self,
        record: &Record,
        host: &HostConfig,
        ips: &[IpAddr],
        publishing: &Publishing,
        state: &mut RunState,
    ) -> Result<()> {
        let mappings = ports::mappings(&record.config, host, ips, publishing)?;
        let published = if mappings.is_empty() {
            Vec::new()
        } else {
            let owner = record.id.clone();
            let has_address = |endpoint: &&EndpointSettings| {
                let own = [&endpoint.ip_address, &endpoint.global_ipv6_address];
                ips.iter().any(|ip| own.contains(&&ip.to_string()))
            };
            let endpoint = state.endpoints.values().find(has_address);
            let doing = format!(
                "failed to set up container networking: driver failed programming external connectivity on endpoint {} ({})",
                record.name,
                endpoint.map_or("", |endpoint| &endpoint.endpoint_id),
            );
            self.networks
                .kernel(&doing, move |net| net.publish(&owner, &mappings))
                .await?
        };
        let open = ports::open(&record.config, &record.host_config, ips, publishing)?;
        if !open.is_empty() {
            let owner = record.id.clone();
            self.networks
                .kernel("open ports", move |net| net.open_ports(&owner, &open))
                .await?;
        }
        state.ports = ports::port_map(&record.config, &published);
        Ok(())
    }

    /// Disconnects a container from all its networks. Every step is tried. Errors are logged here.
    pub(in crate::container) async fn leave(&self, id: &str, state: &RunState) {
        let begun = Instant::now();
        for (name, settings) in &state.endpoints {
            let Ok(network) = self.network_of(name, settings) else {
                continue;
            };
            if !network.is_by_plugin() {
                self.networks.forget(&network, id, settings);
            } else if let Err(error) = self.networks.leave(&network, id, settings).await {
                tracing::warn!(container.id = id, %error, "returning an interface to its network plugin failed");
            }
        }
        if state.netns.is_empty() {
            return;
        }
        let (owner, netns) = (id.to_owned(), state.netns.clone());
        let left = self
            .networks
            .kernel("leave the network", move |net| {
                let unpublished = net.unpublish(&owner);
                net.remove_netns(&netns).and(unpublished)
            })
            .await;
        match left {
            Ok(()) => self.metrics.networks.release.since(begun),
            Err(error) => {
                tracing::warn!(container.id = id, %error, "removing the network of an ended container failed");
            }
        }
        self.release_attachments(state.attachments.values().cloned())
            .await;
    }
}
