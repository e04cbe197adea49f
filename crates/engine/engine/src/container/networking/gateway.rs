//! Maintains the external connectivity of a running container when its networks change: the endpoint on the
//! gateway bridge, the default routes and the published ports.

use skep_objects::api::network::EndpointSettings;

use super::connect::is_live;
use super::gateway_networks::{self, GatewayNetworks, published_at};
use super::ports::with_fixed_ports;
use super::{GATEWAY_ENDPOINT, Networking};
use crate::container::Container;
use crate::error::Result;
use crate::network::{GATEWAY_BRIDGE, Publishing};
use crate::record::RunState;

impl Networking {
    /// Swarm networks have no route to the outside. A container on one gets an endpoint on the gateway
    /// bridge if none of its other networks leads outside, and loses it when it is no longer needed.
    pub(super) async fn settle_gateway(&self, container: &Container) -> Result<()> {
        let (record, state) = (container.record(), container.state());
        if !is_live(&state) {
            return Ok(());
        }
        let mut joined = state.endpoints.clone();
        let gateway = joined.remove(GATEWAY_ENDPOINT);
        // After a restart of the daemon, a network that is not known yet belongs to the swarm.
        let on_swarm = |(name, settings): (&String, &EndpointSettings)| {
            let network = self.network_of(name, settings);
            network.map_or(true, |network| network.swarm && !network.internal)
        };
        let needs = self.gateway_networks(&joined) == GatewayNetworks::default()
            && joined.iter().any(on_swarm);
        let network = match (needs, &gateway) {
            (true, None) | (false, Some(_)) => self.networks.find(GATEWAY_BRIDGE)?,
            _ => return Ok(()),
        };
        if let Some(settings) = gateway {
            self.networks
                .leave(&network, &container.id, &settings)
                .await?;
            return container.change_state(|state| drop(state.endpoints.remove(GATEWAY_ENDPOINT)));
        }
        let member = record.member(&state.netns);
        let lease = self
            .networks
            .lease(network, &member, &EndpointSettings::default())
            .await?;
        let joined = self.join_lease(lease, &member, [false; 2]).await?;
        container.change_state(|state| {
            let settings = joined.settings;
            drop(
                state
                    .endpoints
                    .insert(GATEWAY_ENDPOINT.to_owned(), settings),
            );
        })
    }

    /// Updates default routes and published ports after a network was connected or disconnected.
    pub(super) async fn update_default_routes(
        &self,
        container: &Container,
        before: GatewayNetworks,
    ) -> Result<()> {
        let (record, state) = (container.record(), container.state());
        let now = self.gateway_networks(&state.endpoints);
        if !is_live(&state) || now == before {
            return Ok(());
        }
        let member = record.member(&state.netns);
        let (mut ips, mut publishing) = (Vec::new(), Publishing::default());
        for (name, settings) in &state.endpoints {
            let leads = now.by(name);
            let network = self.network_of(name, settings)?;
            let published = published_at(&network, leads, gateway_networks::addresses(settings));
            if !published.is_empty() {
                publishing.take(&self.networks.publishing(&network)?, leads);
                ips.extend(published);
            }
            if leads != before.by(name) {
                self.networks
                    .adopt(network, &member, settings, leads)
                    .await?;
            }
        }
        let owner = record.id.clone();
        self.networks
            .kernel("unpublish ports", move |net| net.unpublish(&owner))
            .await?;
        let mut again = RunState {
            endpoints: state.endpoints.clone(),
            ..RunState::default()
        };
        let fixed = with_fixed_ports(&record, &state);
        self.publish_ports(&record, &fixed, &ips, &publishing, &mut again)
            .await?;
        container.change_state(|state| state.ports = again.ports)?;
        Ok(())
    }
}
