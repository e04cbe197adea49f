//! Connects containers to networks and disconnects them, for `docker network connect` and `disconnect`.

use std::net::IpAddr;
use std::sync::Arc;

use skep_objects::ErrorKind;
use skep_objects::api::network::EndpointSettings;

use crate::container::Container;
use crate::container::files::etc_files::{self, Resolver};
use crate::container::networking::modes::refuse_network;
use crate::container::networking::swarm_attachments::SwarmAttachment;
use crate::container::networking::{
    GATEWAY_ENDPOINT, Networking, endpoint_settings, gateway_networks,
};
use crate::error::{EngineError, Result};
use crate::network::NetworkRecord;
use crate::record::{Record, RunState};

impl Networking {
    /// Connects a container to a network. `asked` is the name or id that the user typed, which only the
    /// managers may know.
    pub(super) async fn connect_container(
        &self,
        asked: &str,
        reference: &str,
        wanted: EndpointSettings,
    ) -> Result<()> {
        let known = self.networks.find_for_container(asked);
        if !self.is_swarm_network(&known) {
            return self.connect_to(known?, reference, wanted, None).await;
        }
        let container = self.containers.find(reference)?;
        let (record, state) = (container.record(), container.state());
        let known = known.ok();
        let name = known.as_ref().map_or(asked, |network| &network.name);
        let wanted = EndpointSettings {
            network_id: known.as_ref().map_or_else(String::new, |it| it.id.clone()),
            mac_address: mac_address(&record, name, &wanted),
            ..wanted
        };
        refuse_network(&record, name)?;
        if !is_live(&state) {
            endpoint_settings::validate(name, &wanted)?;
            // The managers are asked when it starts.
            return container
                .change_record(|record| drop(record.endpoints.insert(name.to_owned(), wanted)));
        }
        if state.endpoints.contains_key(name) {
            return Err(EngineError::conflict(format!(
                "{} is already attached to network {name}",
                record.name
            )));
        }
        let attachment = self.request_attachment(&record, name, &wanted).await?;
        let network = attachment.network.clone();
        let connected = self.connect_to(network, reference, wanted, Some(&attachment));
        let connected = connected.await;
        // The container may have ended meanwhile. Then it requests its attachment at the next start.
        let attachments = container.state().attachments;
        if !attachments.values().any(|id| *id == attachment.id) {
            self.release_attachments([attachment.id]).await;
        }
        connected
    }

    async fn connect_to(
        &self,
        network: Arc<NetworkRecord>,
        reference: &str,
        wanted: EndpointSettings,
        attachment: Option<&SwarmAttachment>,
    ) -> Result<()> {
        let container = self.containers.find(reference)?;
        let _operation = container
            .operate(reference, || marked_for_removal(&container))
            .await?;
        let _network = container.network.lock().await;
        let (record, state) = (container.record(), container.state());
        refuse_network(&record, &network.name)?;
        endpoint_settings::validate(&network.name, &wanted)?;
        // A stopped container may get new settings for the network.
        if state.running && record.endpoints.contains_key(&network.name) {
            return Err(EngineError::not_allowed(format!(
                "endpoint with name {} already exists in network {}",
                record.name, network.name
            )));
        }
        let wanted = EndpointSettings {
            network_id: network.id.clone(),
            mac_address: mac_address(&record, &network.name, &wanted),
            ..wanted
        };
        if is_live(&state) {
            let member = record.member(&state.netns);
            let given = attachment.map_or(&wanted, |attachment| &attachment.wanted);
            let lease = self.networks.lease(network.clone(), &member, given).await?;
            // The default routes are chosen after all networks are known.
            let joined = self.join_lease(lease, &member, [false; 2]).await?;
            let recorded = container.change_record(|record| {
                record
                    .endpoints
                    .insert(network.name.clone(), wanted.clone())
            });
            if let Err(error) = recorded {
                // Without a record the address would never be released.
                let left = self
                    .networks
                    .leave(&network, &container.id, &joined.settings);
                if let Err(error) = left.await {
                    tracing::warn!(container.id = %container.id, network.id = %network.id, %error, "releasing the address of a container failed");
                }
                return Err(error);
            }
            container.note_state(|state| {
                state
                    .endpoints
                    .insert(network.name.clone(), joined.settings);
                if let Some(attachment) = attachment {
                    let attachment = attachment.id.clone();
                    state.attachments.insert(network.name.clone(), attachment);
                }
            });
            if network.has_name_server() {
                // As it is now: links and forwarding are of all its networks.
                self.serve_names(&container.record()).await?;
                self.share_name_server(&container, &container.state().netns)
                    .await;
                let text =
                    etc_files::resolv_conf(&record.host_config, &self.config, Resolver::Embedded);
                etc_files::write(&container.dir.join("resolv.conf"), &text)?;
            }
        } else {
            container
                .change_record(|record| record.endpoints.insert(network.name.clone(), wanted))?;
        }
        name_itself(&container, &state)?;
        self.settle_gateway(&container).await?;
        self.update_default_routes(&container, self.gateway_networks(&state.endpoints))
            .await
    }

    /// Disconnects a container from a network. `asked` is the name or id that the user typed, `found`
    /// the network if this host knows it. A stopped container can be on a network that does not exist
    /// here.
    pub(super) async fn disconnect_container(
        &self,
        asked: &str,
        found: Result<Arc<NetworkRecord>>,
        reference: &str,
        force: bool,
    ) -> Result<()> {
        let container = match self.containers.find(reference) {
            Err(error) if force && error.kind() == ErrorKind::NotFound => {
                return Err(EngineError::not_found(format!(
                    "endpoint {reference} not found"
                )));
            }
            found => found?,
        };
        let operation = container.operate(reference, || marked_for_removal(&container));
        let _operation = match operation.await {
            Err(error) if force && error.kind() == ErrorKind::NotFound => return Ok(()),
            operation => operation?,
        };
        let _network = container.network.lock().await;
        let (record, state) = (container.record(), container.state());
        let is_unknown = |error: &EngineError| error.kind() == ErrorKind::NotFound;
        let network = match found {
            Ok(network) => network,
            Err(error) if is_unknown(&error) && record.endpoints.contains_key(asked) => {
                let attachment = container.change_state(|state| {
                    state.endpoints.remove(asked);
                    state.attachments.remove(asked)
                })?;
                self.release_attachments(attachment).await;
                container.change_record(|record| drop(record.endpoints.remove(asked)))?;
                return self.settle_gateway(&container).await;
            }
            Err(error) => return Err(error),
        };
        if !record.endpoints.contains_key(&network.name) {
            return Err(EngineError::not_allowed(format!(
                "container {} is not connected to network {}",
                container.id, network.name
            )));
        }
        if network.name == "host" && state.running {
            return Err(EngineError::invalid(
                "cannot disconnect container from host network - container was created in host network mode",
            ));
        }
        if let Some(settings) = state.endpoints.get(&network.name) {
            self.networks
                .leave(&network, &container.id, settings)
                .await?;
            let attachment = container.change_state(|state| {
                state.endpoints.remove(&network.name);
                state.attachments.remove(&network.name)
            })?;
            self.release_attachments(attachment).await;
        }
        container.change_record(|record| record.endpoints.remove(&network.name))?;
        if is_live(&state) && network.has_name_server() {
            self.serve_names(&container.record()).await?;
        }
        name_itself(&container, &state)?;
        self.settle_gateway(&container).await?;
        self.update_default_routes(&container, self.gateway_networks(&state.endpoints))
            .await
    }
}

impl Networking {}

/// New settings for a network of a stopped container keep its MAC address, unless they name another.
fn mac_address(record: &Record, network: &str, wanted: &EndpointSettings) -> String {
    match record.endpoints.get(network) {
        Some(earlier) if wanted.mac_address.is_empty() => earlier.mac_address.clone(),
        _ => wanted.mac_address.clone(),
    }
}

fn marked_for_removal(container: &Container) -> String {
    format!(
        "Container {} is marked for removal and cannot be connected or disconnected to the network",
        container.id
    )
}

/// Replaces the container's own addresses in `/etc/hosts`.
fn name_itself(container: &Container, before: &RunState) -> Result<()> {
    let (record, now) = (container.record(), container.state());
    if !is_live(&now) {
        return Ok(());
    }
    let (old, new) = (addresses(before), addresses(&now));
    etc_files::change(&container.dir.join("hosts"), |text| {
        etc_files::with_own(text, &record.config, &old, &new)
    })
}

fn addresses(state: &RunState) -> Vec<IpAddr> {
    let visible = state
        .endpoints
        .iter()
        .filter(|(name, _)| *name != GATEWAY_ENDPOINT);
    visible
        .flat_map(|(_, e)| gateway_networks::addresses(e))
        .collect()
}

/// A container that waits for its restart has no network namespace. It joins the network at its next
/// start.
pub(super) fn is_live(state: &RunState) -> bool {
    state.running && !state.netns.is_empty()
}
