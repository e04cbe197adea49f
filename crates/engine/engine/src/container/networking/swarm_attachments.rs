//! Requests attachments to swarm networks for containers outside services. The managers give an
//! attachment when the container starts or is connected, and get it back when it ends or is
//! disconnected. Tasks of services bring their own attachments.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use skep_async::boxed;
use skep_objects::ErrorKind;
use skep_objects::api::network::EndpointSettings;

use crate::container::Container;
use crate::container::networking::{GATEWAY_ENDPOINT, Networking};
use crate::error::{EngineError, Result};
use crate::network::{AttachRequest, NetworkRecord, names_of};
use crate::record::Record;

/// How long the end of a container waits until the managers are informed. The agent informs them in any
/// case.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// Ids of attachments by network name.
pub(in crate::container) type AttachmentIds = BTreeMap<String, String>;

/// An attachment that a container is about to use.
#[derive(Debug)]
pub(in crate::container) struct SwarmAttachment {
    pub id: String,
    pub network: Arc<NetworkRecord>,
    /// The user's endpoint settings, with the addresses from the managers.
    pub wanted: EndpointSettings,
}

impl Networking {
    /// Requests the attachments that a container needs to start. Returns the record to start it with.
    pub(in crate::container) async fn request_attachments(
        &self,
        container: &Container,
    ) -> Result<(Record, AttachmentIds)> {
        let mut record = container.record();
        let mut attachments = AttachmentIds::new();
        if record.task.is_some() {
            return Ok((record, attachments));
        }
        for (asked, wanted) in container.record().endpoints {
            if !self.is_of_swarm(&asked, &wanted) {
                continue;
            }
            let taken = match self.request_attachment(&record, &asked, &wanted).await {
                Ok(attachment) => {
                    attachments.insert(attachment.network.name.clone(), attachment.id.clone());
                    settle_name(container, &asked, &attachment.network).map(|()| attachment)
                }
                Err(error) => Err(error),
            };
            match taken {
                Ok(attachment) => {
                    record.endpoints.remove(&asked);
                    let name = attachment.network.name.clone();
                    record.endpoints.insert(name, attachment.wanted);
                }
                Err(error) => {
                    self.release_attachments(attachments.into_values()).await;
                    return Err(EngineError::Network {
                        doing: "failed to set up container networking".to_owned(),
                        kind: error.kind(),
                        reason: error.to_string(),
                    });
                }
            }
        }
        Ok((record, attachments))
    }

    /// Whether the managers give out the addresses of a network. An unknown network may be the swarm's.
    pub(in crate::container) fn is_of_swarm(&self, name: &str, wanted: &EndpointSettings) -> bool {
        self.is_swarm_network(&self.network_of(name, wanted))
    }

    /// The same of a network that was looked for.
    pub(in crate::container) fn is_swarm_network(
        &self,
        found: &Result<Arc<NetworkRecord>>,
    ) -> bool {
        match found {
            Ok(network) => network.is_of_swarm(),
            Err(error) => error.kind() == ErrorKind::NotFound && self.networks.is_in_swarm(),
        }
    }

    /// Asks the managers for an attachment to one network.
    pub(in crate::container) async fn request_attachment(
        &self,
        record: &Record,
        asked: &str,
        wanted: &EndpointSettings,
    ) -> Result<SwarmAttachment> {
        let attachments = self.networks.attachments();
        let pending = attachments.ask(&record.id);
        let attacher = self.networks.attacher().await?;
        let mut request = self.request(record, asked, wanted);
        let mut given = attacher.attach(&request, &pending).await;
        // A network that was re-created has another id, and its old name.
        if request.network != asked
            && matches!(&given, Err(error) if error.kind() == ErrorKind::NotFound)
        {
            asked.clone_into(&mut request.network);
            given = attacher.attach(&request, &pending).await;
        }
        let given = given?;
        attachments.hold(&given.id);
        let id = given.network.network.as_ref().map(|network| &network.id);
        match self.networks.find(id.map_or(asked, String::as_str)) {
            Ok(network) => Ok(SwarmAttachment {
                wanted: with_addresses(wanted, &network.id, &given.network.addresses),
                id: given.id,
                network,
            }),
            Err(error) => {
                self.release_attachments([given.id]).await;
                Err(error)
            }
        }
    }

    fn request(&self, record: &Record, asked: &str, wanted: &EndpointSettings) -> AttachRequest {
        let known = self.network_of(asked, wanted).map(|known| known.id.clone());
        let network = match (known, wanted.network_id.as_str()) {
            (Ok(id), _) => id,
            (Err(_), "") => asked.to_owned(),
            (Err(_), id) => id.to_owned(),
        };
        let ipam = wanted.ipam_config.clone().unwrap_or_default();
        let mut addresses = vec![ipam.ipv4_address, ipam.ipv6_address];
        addresses.retain(|address| !address.is_empty());
        AttachRequest {
            network,
            container: record.id.clone(),
            names: names_of(&record.member(""), wanted),
            addresses,
            driver_opts: wanted.driver_opts.clone().unwrap_or_default(),
        }
    }

    /// Returns attachments to the managers, who may give the addresses to others.
    pub(in crate::container) async fn release_attachments(
        &self,
        attachments: impl IntoIterator<Item = String>,
    ) {
        for attachment in attachments {
            if !self.networks.attachments().release(&attachment) {
                continue;
            }
            let networks = self.networks.clone();
            let told = self.background.tasks.spawn(boxed(async move {
                let detached = match networks.attacher().await {
                    Ok(attacher) => attacher.detach(&attachment).await,
                    Err(error) => Err(error),
                };
                if let Err(error) = detached {
                    tracing::debug!(task.id = %attachment, %error, "notifying the managers that a container \
                    left a network failed; the agent will report it");
                }
            }));
            let _ = tokio::time::timeout(RELEASE_TIMEOUT, told).await;
        }
    }

    /// Marks the attachments of a running container as in use, after a restart of the daemon.
    pub(in crate::container) fn hold_attachments(&self, container: &Container) {
        for attachment in container.state().attachments.values() {
            self.networks.attachments().hold(attachment);
        }
    }

    /// Updates a renamed container's names on the swarm's networks.
    pub(in crate::container) async fn rename_attachments(
        &self,
        container: &Container,
    ) -> Result<()> {
        let (record, state) = (container.record(), container.state());
        for (name, attachment) in &state.attachments {
            let wanted = record.endpoints.get(name).cloned().unwrap_or_default();
            let request = self.request(&record, name, &wanted);
            let attacher = self.networks.attacher().await?;
            attacher.rename(attachment, &request).await?;
        }
        Ok(())
    }

    /// Disconnects a container whose attachment the managers have ended.
    pub(super) async fn disconnect_attachment(&self, attachment: &str) -> Result<()> {
        for container in self.containers.all() {
            let attachments = container.state().attachments;
            let left = attachments.iter().find(|(_, id)| *id == attachment);
            if let Some((name, _)) = left {
                return self
                    .disconnect_container(name, self.networks.find(name), &container.id, true)
                    .await;
            }
        }
        Ok(())
    }

    /// Disconnects all containers from the swarm's networks, after this host left the swarm.
    pub(super) async fn disconnect_from_swarm(&self) {
        for container in self.containers.all() {
            let state = container.state();
            // A network that is still unknown belongs to the swarm, too.
            let names = state.endpoints.iter().filter(|(name, settings)| {
                let network = self.network_of(name, settings);
                *name != GATEWAY_ENDPOINT && !network.is_ok_and(|network| !network.is_of_swarm())
            });
            for (name, settings) in names {
                let network = self.network_of(name, settings);
                let left = self
                    .disconnect_container(name, network, &container.id, true)
                    .await;
                if let Err(error) = left {
                    tracing::warn!(container.id = %container.id, %error, "disconnecting a container from a swarm network failed");
                }
            }
        }
    }
}

/// A network that the user named by its id is shown by its name.
fn settle_name(container: &Container, asked: &str, network: &NetworkRecord) -> Result<()> {
    if asked == network.name {
        return Ok(());
    }
    container.change_record(|record| {
        if let Some(wanted) = record.endpoints.remove(asked) {
            let wanted = EndpointSettings {
                network_id: network.id.clone(),
                ..wanted
            };
            record.endpoints.insert(network.name.clone(), wanted);
        }
    })
}

fn with_addresses(wanted: &EndpointSettings, network: &str, given: &[String]) -> EndpointSettings {
    let mut wanted = EndpointSettings {
        network_id: network.to_owned(),
        ..wanted.clone()
    };
    if !given.is_empty() {
        let ipam = wanted.ipam_config.get_or_insert_default();
        let of_family = |v6: bool| given.iter().find(|address| address.contains(':') == v6);
        ipam.ipv4_address = of_family(false).cloned().unwrap_or_default();
        ipam.ipv6_address = of_family(true).cloned().unwrap_or_default();
    }
    wanted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_managers_addresses_replace_the_requested_ones() {
        let given = ["10.0.1.7/24".to_owned(), "fd00::7/64".to_owned()];
        let wanted = with_addresses(&EndpointSettings::default(), "n1", &given);
        let ipam = wanted.ipam_config.unwrap();
        assert_eq!(ipam.ipv4_address, "10.0.1.7/24");
        assert_eq!(ipam.ipv6_address, "fd00::7/64");
        assert_eq!(wanted.network_id, "n1");
        // A network whose driver works on a single host gets its addresses from this host.
        let local = with_addresses(&EndpointSettings::default(), "n1", &[]);
        assert_eq!(local.ipam_config, None);
    }
}
