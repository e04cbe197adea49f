//! Keeps what is pushed to this node's registry on other nodes too, so that it outlives this one.
//!
//! A replica is sent through the managers to the engine of the other node, which serves the distribution API. Each
//! repository has its own order of nodes, so replicas are spread out and always go to the same nodes.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::Path;
use std::time::{Duration, Instant};

use futures::TryStreamExt as _;
use skep_client::{Blob, CliError, Client, ImageSender, streamed};
use skep_image::{Images, OWN_REGISTRY, Repository};
use skep_images_leader::tags;
use skep_node::SwarmNode;
use skep_objects::swarmkit::node_status::State;
use skep_supervisor::StatusHandle;
use tokio::sync::Notify;

use crate::deletions;
use crate::entries::{Entry, own_entries};
use crate::partial_replicas::PartialReplicas;
use crate::retries::Retries;

/// How often to check that the nodes with replicas still exist.
const CHECK_INTERVAL: Duration = Duration::from_secs(300);
/// A node that has been gone for this long counts as having lost its replicas.
const LOST_AFTER: Duration = Duration::from_secs(900);
/// In the data root: the list of [`PartialReplicas`].
const PARTIAL_FILE: &str = "registry-partial-replicas.json";

/// Replicates the repositories of this manager.
#[derive(Debug)]
pub struct RegistryReplicas {
    images: Images,
    node: SwarmNode,
    /// A client of this daemon's API, which leads to other nodes.
    pub(crate) client: Client,
    /// On how many other nodes an image is to be.
    others: usize,
    changed: Notify,
}

/// What is known of other nodes.
struct KnownCopies {
    held: HashSet<(String, Entry)>,
    partial: PartialReplicas,
    /// Nodes that are not ready, and since when that is known.
    away: BTreeMap<String, Instant>,
}

impl RegistryReplicas {
    pub fn new(images: Images, node: SwarmNode, client: Client, others: usize) -> Self {
        Self {
            images,
            node,
            client,
            others,
            changed: Notify::new(),
        }
    }

    /// Triggers replication now, after a push or a deletion.
    pub fn wake(&self) {
        self.changed.notify_one();
    }

    /// Runs until dropped.
    pub async fn keep(&self, data_root: &Path, status: &StatusHandle) {
        let mut known = KnownCopies {
            held: HashSet::new(),
            partial: PartialReplicas::new(data_root.join(PARTIAL_FILE)),
            away: BTreeMap::new(),
        };
        let (mut store, mut deleting, mut replicating) =
            (None, Retries::default(), Retries::default());
        loop {
            store = store.or_else(|| self.node.watch_store());
            let failure = deletions::complete_all(&self.images, &self.node, &self.client).await;
            let delay = deleting.after(failure, status);
            self.follow_tags();
            let nodes = self.nodes(&mut known);
            // One that is gone here has to go there too.
            let held = known.held.iter().map(|(_, entry)| entry.repository.clone());
            let names: BTreeSet<String> = held.chain(self.images.repository_names()).collect();
            let mut failure = None;
            for name in names {
                if let Some(path) = path_of(&name) {
                    failure = self
                        .spread(path, &name, &nodes, &mut known)
                        .await
                        .or(failure);
                }
            }
            let partial = &mut known.partial;
            let retry = partial.remove_deleted(&self.images, &self.node, &self.client, status);
            let delay = [retry.await, delay, replicating.after(failure, status)]
                .into_iter()
                .flatten()
                .min();
            status.succeeded();
            tokio::select! {
                () = self.changed.notified() => {}
                () = tokio::time::sleep(delay.unwrap_or(CHECK_INTERVAL)) => {}
                // Another endpoint may have removed the replicas of a manifest that is pushed again.
                key = deletions::next_change(&mut store) => known.held.retain(|(_, it)| !key.ends_with(&it.digest)),
            }
        }
    }

    /// Other managers may have received other tags.
    fn follow_tags(&self) {
        // A tag that cannot be decoded would seem to be removed.
        let Ok(Ok(mut known)) = self.node.view().map(|view| tags::stored(&view, "")) else {
            return;
        };
        for name in self.images.repository_names() {
            let tags = path_of(&name).map(|path| known.remove(path).unwrap_or_default());
            let followed = tags.map(|tags| self.images.follow_tags(&name, &tags));
            if let Some(Err(error)) = followed {
                tracing::warn!(image = name, %error, "writing the registry's tags failed");
            }
        }
    }

    /// Other nodes that are ready, or were until recently.
    fn nodes(&self, known: &mut KnownCopies) -> Vec<String> {
        let Ok(view) = self.node.view() else {
            return Vec::new();
        };
        let own = self.node.node_id();
        let (mut present, mut away) = (Vec::new(), BTreeMap::new());
        let others = view.nodes().filter(|node| Some(&node.id) != own.as_ref());
        for node in others.filter(|node| !node.runs_dockerd()) {
            let is_ready = node.status.as_ref().map(|status| status.state()) == Some(State::Ready);
            let since = known.away.get(&node.id).copied();
            let since = since.unwrap_or_else(Instant::now);
            if !is_ready {
                away.insert(node.id.clone(), since);
            }
            if is_ready || since.elapsed() < LOST_AFTER {
                present.push(node.id.clone());
            }
        }
        known.away = away;
        known.held.retain(|(node, _)| present.contains(node));
        present
    }

    /// Replicates a repository to the required number of nodes. Returns why it has fewer replicas.
    async fn spread(
        &self,
        path: &str,
        name: &str,
        nodes: &[String],
        known: &mut KnownCopies,
    ) -> Option<String> {
        let wanted = self.images.with_repository(name, own_entries);
        let wanted = wanted.unwrap_or_default();
        let (mut copies, mut failure) = (0, None);
        for node in ranked(name, nodes) {
            if copies == self.others {
                break;
            }
            match self.bring(path, node, &wanted, known).await {
                Ok(()) => copies += 1,
                Err(error) => {
                    tracing::warn!(
                        image = path,
                        node.id = node,
                        %error,
                        "replicating an image to a node failed, trying the next node");
                    failure = Some(format!(
                        "images of {path} lack a replica: node {node}: {error}"
                    ));
                }
            }
        }
        failure.filter(|_| copies < self.others)
    }

    /// Sends what a node lacks, and removes what was deleted here.
    async fn bring(
        &self,
        path: &str,
        node: &str,
        wanted: &[Entry],
        known: &mut KnownCopies,
    ) -> Result<(), CliError> {
        let is_held = |entry: &Entry| known.held.contains(&(node.to_owned(), entry.clone()));
        let missing: Vec<&Entry> = wanted.iter().filter(|entry| !is_held(entry)).collect();
        let name = format!("{OWN_REGISTRY}/{path}");
        let held = known.held.iter();
        let gone = held
            .filter(|(at, entry)| at == node && entry.repository == name && !self.is_here(entry));
        let gone: Vec<Entry> = gone.map(|(_, entry)| entry.clone()).collect();
        if missing.is_empty() && gone.is_empty() {
            return Ok(());
        }
        let prefix = format!("/nodes/{node}/engine");
        let client = self.client.another();
        let mut to = ImageSender::open(client, &prefix, OWN_REGISTRY, path).await?;
        for entry in missing {
            let mut blobs = Vec::new();
            let sent = self.send(&mut to, entry, &mut blobs).await;
            let has_it = |it: &Repository| it.manifests.contains_key(&entry.digest);
            let is_deleted = self.images.with_repository(&name, has_it) != Some(true);
            if is_deleted || sent.is_err() {
                known.partial.add(node, path, blobs);
            }
            if is_deleted {
                // Its deletion there may have come before it arrived.
                to.delete_manifest(&entry.digest).await?;
                continue;
            }
            sent?;
            // A tag leads to one manifest there.
            known
                .held
                .retain(|(at, old)| at != node || !old.is_replaced_by(entry));
            known.held.insert((node.to_owned(), entry.clone()));
        }
        for entry in gone {
            // The tag may point to a manifest that another client has pushed.
            let there = to.manifest_digest(&entry.tag_or_digest).await?;
            if there.as_ref() == Some(&entry.digest) {
                to.delete_manifest(&entry.tag_or_digest).await?;
            }
            known.held.remove(&(node.to_owned(), entry));
        }
        Ok(())
    }

    /// Whether a tag or a manifest is unchanged here since it was sent to another node.
    fn is_here(&self, entry: &Entry) -> bool {
        let has_it = |it: &Repository| {
            it.tags.get(&entry.tag_or_digest) == Some(&entry.digest)
                || it.manifests.contains_key(&entry.tag_or_digest)
        };
        self.images.with_repository(&entry.repository, has_it) == Some(true)
    }

    /// Adds the blobs that the other node may have received to `sent`.
    async fn send(
        &self,
        to: &mut ImageSender,
        entry: &Entry,
        sent: &mut Vec<String>,
    ) -> Result<(), CliError> {
        let is_tag = entry.tag_or_digest != entry.digest;
        if !is_tag && to.has_manifest(&entry.digest).await? {
            return Ok(());
        }
        let failed = |error: skep_image::ImageError| CliError::new(error.to_string());
        let found = self
            .images
            .pushed_manifest(&entry.repository, &entry.digest)
            .map_err(failed)?;

        let Some(manifest) = found else {
            return Ok(());
        };
        let blobs = self.images.with_repository(&entry.repository, |it| {
            let manifest = it.manifests.get(&entry.digest);
            manifest.map(|manifest| manifest.blobs.clone())
        });
        for digest in blobs.flatten().unwrap_or_default() {
            let Some(blob) = self.images.served_blob(&digest) else {
                continue;
            };
            let bytes = blob.bytes;
            let read = |at| {
                let parts = blob.read(at..bytes);
                async move { Ok(streamed(parts.map_err(std::io::Error::other))) }
            };
            let blob = Blob { digest, bytes };
            let is_new = to.send_blob(&blob, read).await;
            if !matches!(is_new, Ok(false)) {
                sent.push(blob.digest);
            }
            is_new?;
        }
        let kind = &manifest.media_type;
        let put = to.put_manifest(&entry.tag_or_digest, kind, manifest.content);
        put.await.map(drop)
    }
}

fn path_of(repository: &str) -> Option<&str> {
    repository.strip_prefix(OWN_REGISTRY)?.strip_prefix('/')
}

/// Nodes in the order in which they get a repository.
fn ranked<'a>(repository: &str, nodes: &'a [String]) -> Vec<&'a str> {
    let rank = |node: &&str| {
        let mut hasher = DefaultHasher::new();
        (repository, node).hash(&mut hasher);
        hasher.finish()
    };
    let mut ranked: Vec<&str> = nodes.iter().map(String::as_str).collect();
    ranked.sort_by_key(rank);
    ranked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repository_comes_to_the_same_nodes_again() {
        let nodes: Vec<String> = (0..9).map(|number| format!("n{number}")).collect();
        let first = ranked("a", &nodes);
        let fewer: Vec<String> = nodes.iter().filter(|it| *it != first[0]).cloned().collect();
        assert_eq!(ranked("a", &fewer), first[1..]);
        let others = ["b", "c", "d", "e"].map(|name| ranked(name, &nodes)[0]);
        assert!(others.iter().any(|node| *node != first[0]));
    }
}
