//! Blobs that reached another node without their manifest. They stay there for the next attempt, until their image is
//! deleted here.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use skep_client::{CliError, Client, ImageSender};
use skep_image::{Images, OWN_REGISTRY};
use skep_node::SwarmNode;
use skep_supervisor::{Degradation, StatusHandle};

const NODE_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_secs(15);
/// The status for a blob that a manifest names. It is removed with that manifest.
const IN_USE: u16 = 405;

#[derive(Default)]
pub(crate) struct PartialReplicas {
    /// Digests, by node and repository path.
    blobs: BTreeMap<(String, String), BTreeSet<String>>,
    reported: Option<Degradation>,
}

impl PartialReplicas {
    pub fn add(&mut self, node: &str, path: &str, blobs: Vec<String>) {
        self.blobs
            .entry((node.to_owned(), path.to_owned()))
            .or_default()
            .extend(blobs);
    }

    /// Removes the blobs that this node no longer has. Returns the delay until the next attempt, if one is needed.
    pub async fn remove_deleted(
        &mut self,
        images: &Images,
        swarm: &SwarmNode,
        client: &Client,
        status: &StatusHandle,
    ) -> Option<Duration> {
        let view = swarm.view().ok()?;
        self.blobs
            .retain(|(node, _), blobs| !blobs.is_empty() && view.node(node).is_some());
        let mut failure = None;
        for ((node, path), blobs) in &mut self.blobs {
            let name = format!("{OWN_REGISTRY}/{path}");
            for blob in blobs.clone() {
                if images.with_repository(&name, |it| it.has_blob(&blob)) == Some(true) {
                    continue;
                }
                let removed =
                    tokio::time::timeout(NODE_TIMEOUT, remove(client, node, path, &blob)).await;
                if let Err(error) =
                    removed.unwrap_or_else(|_| Err(CliError::new("it does not answer")))
                {
                    failure = Some(format!(
                        "layers of a deleted image of {path} may still be stored on node {node}: {error}"
                    ));
                    break;
                }
                blobs.remove(&blob);
            }
        }
        self.reported = failure.map(|it| status.degrade(it));
        self.reported.as_ref().map(|_| RETRY_DELAY)
    }
}

async fn remove(client: &Client, node: &str, path: &str, blob: &str) -> Result<(), CliError> {
    let prefix = format!("/nodes/{node}/engine");
    let mut there = ImageSender::open(client.another(), &prefix, OWN_REGISTRY, path).await?;
    match there.delete_blob(blob).await {
        Err(error) if error.status == Some(IN_USE) => Ok(()),
        removed => removed,
    }
}
