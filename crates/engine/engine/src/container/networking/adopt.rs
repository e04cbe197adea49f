//! Takes over the network of containers that kept running while the daemon restarted.

use std::sync::Arc;

use skep_objects::api::network::EndpointSettings;

use super::gateway_networks::{addresses, published_at};
use super::ports::with_fixed_ports;
use super::{GATEWAY_ENDPOINT, Networking};
use crate::container::Container;
use crate::error::Result;
use crate::network::{NetworkRecord, Publishing};
use crate::record::RunState;

impl Networking {
    /// Containers start in parallel after a reboot or a migration. A neighbour must not take this one's static addresses.
    pub(in crate::container) fn keep_static_addresses(&self, container: &Container) {
        let state = container.state();
        if state.running || state.manually_stopped {
            return;
        }
        for (name, wanted) in &container.record().endpoints {
            if let Ok(network) = self.network_of(name, wanted) {
                self.networks.await_owner(&network, wanted);
            }
        }
    }

    /// Restores the network state of a container that kept running while the daemon restarted.
    pub(in crate::container) async fn adopt(&self, container: &Container) -> Result<()> {
        let (record, state) = (container.record(), container.state());
        let member = record.member(&state.netns);
        if state.netns.is_empty() {
            for (name, settings) in &state.endpoints {
                let network = self.network_of(name, settings)?;
                self.networks.count(&network, &member, settings);
            }
            return Ok(());
        }
        self.hold_attachments(container);
        // The addresses are reserved before any step that can fail, because the running container uses
        // them.
        for (name, settings) in &state.endpoints {
            if let Ok(network) = self.network_of(name, settings) {
                self.networks.hold(&network, settings);
            }
        }
        let netns = state.netns.clone();
        self.networks
            .kernel("keep a network namespace", move |net| {
                net.create_netns(&netns)
            })
            .await?;
        self.inherit_name_server(container, &state.netns).await;
        let (mut embedded, mut adopted) = (false, Ok(()));
        let (mut ips, mut publishing) = (Vec::new(), Publishing::default());
        let gateways = self.gateway_networks(&state.endpoints);
        for (name, settings) in &state.endpoints {
            // A swarm network is unknown until the managers describe it. Then the agent calls this
            // again.
            let Ok(network) = self.network_of(name, settings) else {
                continue;
            };
            embedded |= network.has_name_server() && name != GATEWAY_ENDPOINT;
            let leads = gateways.by(name);
            let published = published_at(&network, leads, addresses(settings));
            if !published.is_empty() {
                publishing.take(&self.networks.publishing(&network)?, leads);
                ips.extend(published);
            }
            let joined = self.networks.adopt(network, &member, settings, leads).await;
            // A failure to restore one endpoint does not affect the others.
            adopted = adopted.and(joined);
        }
        if embedded {
            self.serve_names(&record).await?;
        }
        let mut again = RunState {
            ports: state.ports.clone(),
            ..RunState::default()
        };
        let fixed = with_fixed_ports(&record, &state);
        let published = self
            .publish_ports(&record, &fixed, &ips, &publishing, &mut again)
            .await;
        let linked = match record.has_links() {
            true => self.open_links(&record, &state).await,
            false => Ok(()),
        };
        adopted.and(published).and(linked)
    }

    /// Restores the endpoints of running containers on a swarm network that has become known.
    pub(super) async fn adopt_on(&self, network: &Arc<NetworkRecord>) {
        for container in self.containers.all() {
            let (record, state) = (container.record(), container.state());
            let member = record.member(&state.netns);
            for settings in self.unknown_endpoints(&container.id, &state) {
                if settings.network_id != network.id {
                    continue;
                }
                let adopted = self
                    .networks
                    .adopt(network.clone(), &member, &settings, [false; 2])
                    .await;
                if let Err(error) = adopted.and(self.serve_names(&record).await) {
                    tracing::warn!(container.id = %container.id, network.id = %network.id, %error, "restoring the network of a running container failed");
                }
            }
        }
        self.networks.resume_names().await;
    }

    /// Whether running containers have endpoints on networks that are not known yet.
    pub(super) fn is_on_unknown_network(&self) -> bool {
        let unknown = |container: &Arc<Container>| {
            !self
                .unknown_endpoints(&container.id, &container.state())
                .is_empty()
        };
        self.containers.all().iter().any(unknown)
    }

    fn unknown_endpoints(&self, id: &str, state: &RunState) -> Vec<EndpointSettings> {
        let joined = state.running && !state.netns.is_empty();
        let endpoints = state
            .endpoints
            .values()
            .filter(|settings| joined && !settings.endpoint_id.is_empty());
        endpoints
            .filter(|settings| !self.networks.is_member(&settings.network_id, id))
            .cloned()
            .collect()
    }
}
