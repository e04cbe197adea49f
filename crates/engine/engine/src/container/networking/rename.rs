//! Propagates a container's new name to networks, links and the swarm.

use super::Networking;
use crate::container::Container;
use crate::error::Result;

impl Networking {
    pub(in crate::container) async fn rename(
        &self,
        container: &Container,
        old: &str,
        new: &str,
    ) -> Result<()> {
        self.rename_links(old, new);
        self.networks.rename_member(&container.id, new);
        let _network = container.network.lock().await;
        for (network, settings) in container.state().endpoints {
            let names = settings.dns_names.unwrap_or_default();
            let names: Vec<String> = names
                .into_iter()
                .map(|name| if name == old { new.to_owned() } else { name })
                .collect();
            let endpoint = settings.endpoint_id;
            if !names.is_empty() {
                container.note_state(|state| {
                    if let Some(settings) = state.endpoints.get_mut(&network) {
                        settings.dns_names = Some(names.clone());
                    }
                });
                self.networks
                    .kernel("rename", move |net| net.rename(&endpoint, names))
                    .await?;
            }
        }
        if let Err(error) = self.rename_attachments(container).await {
            tracing::warn!(container.id = %container.id, %error, "sending the new name of a container to the managers failed");
        }
        Ok(())
    }
}
