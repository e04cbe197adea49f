//! Blobs that reached another node without their manifest. They stay there for the next attempt, until their image is
//! deleted here.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use skep_client::{CliError, Client, ImageSender};
use skep_files::Durability;
use skep_image::{Images, OWN_REGISTRY};
use skep_node::SwarmNode;
use skep_supervisor::{Degradation, StatusHandle};

const NODE_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_secs(15);
/// The status for a blob that a manifest names. It is removed with that manifest.
const IN_USE: u16 = 405;

/// Digests, by node and repository path.
type Blobs = BTreeMap<(String, String), BTreeSet<String>>;

pub(crate) struct PartialReplicas {
    blobs: Blobs,
    file: PathBuf,
    /// The file's content, once it has been read.
    saved: Option<Blobs>,
    reported: Option<Degradation>,
}

impl PartialReplicas {
    pub fn new(file: PathBuf) -> Self {
        Self {
            blobs: Blobs::new(),
            file,
            saved: None,
            reported: None,
        }
    }

    pub fn add(&mut self, node: &str, path: &str, blobs: Vec<String>) {
        self.blobs
            .entry((node.to_owned(), path.to_owned()))
            .or_default()
            .extend(blobs);
        // `remove_deleted` follows, tries again and reports a failure.
        let _ = self.sync();
    }

    /// Merges the file into the list the first time, and saves changes. A file that cannot be read is not overwritten.
    fn sync(&mut self) -> io::Result<()> {
        if self.saved.is_none() {
            let saved: Vec<_> = match std::fs::read(&self.file) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
                text => serde_json::from_slice(&text?)?,
            };
            for (key, blobs) in self.saved.insert(Blobs::from_iter(saved)).clone() {
                self.blobs.entry(key).or_default().extend(blobs);
            }
        }
        self.blobs.retain(|_, blobs| !blobs.is_empty());
        if self.saved.as_ref() != Some(&self.blobs) {
            let text = serde_json::to_vec(&Vec::from_iter(&self.blobs))?;
            skep_files::replace(&self.file, &text, 0o600, Durability::Full)?;
            self.saved = Some(self.blobs.clone());
        }
        Ok(())
    }

    /// Removes the blobs that this node no longer has. Returns the delay until the next attempt, if one is needed.
    pub async fn remove_deleted(
        &mut self,
        images: &Images,
        swarm: &SwarmNode,
        client: &Client,
        status: &StatusHandle,
    ) -> Option<Duration> {
        let loaded = self.sync();
        let Ok(view) = swarm.view() else {
            return (!self.blobs.is_empty()).then_some(RETRY_DELAY);
        };
        self.blobs.retain(|(node, _), _| view.node(node).is_some());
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
        if let Err(error) = loaded.and_then(|()| self.sync()) {
            failure = Some(format!("update {}: {error}", self.file.display()));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_survives_a_restart_and_a_damaged_file_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("list");
        let restart_and_add = |blob: &str| {
            let mut list = PartialReplicas::new(file.clone());
            list.add("node", "team/web", vec![blob.to_owned()]);
            list
        };
        restart_and_add("a");
        let blobs = restart_and_add("b").blobs.into_values().flatten();
        assert_eq!(Vec::from_iter(blobs), ["a", "b"]);

        std::fs::write(&file, "[").unwrap();
        assert!(restart_and_add("c").sync().is_err());
        assert_eq!(std::fs::read(&file).unwrap(), b"[");
    }
}
