//! Keeps what is pushed to this node's registry on other nodes too, so that it outlives this one.
//!
//! A replica is sent through the managers to the engine of the other node, which serves the distribution API. Each
//! repository has its own order of nodes, so replicas are spread out and always go to the same nodes.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::{Duration, Instant};

use futures::TryStreamExt as _;
use skep_client::{Blob, CliError, Client, ImageSender, streamed};
use skep_image::{Images, OWN_REGISTRY, PushedManifest, Repository};
use skep_images_leader::tags;
use skep_manager::is_dockerd;
use skep_node::SwarmNode;
use skep_objects::swarmkit::node_status::State;
use skep_supervisor::StatusHandle;
use tokio::sync::Notify;

use crate::deletions::{self, PendingDeletions};

/// How often to check that the nodes with replicas still exist.
const CHECK_INTERVAL: Duration = Duration::from_secs(300);
/// A node that has been gone for this long counts as having lost its replicas.
const LOST_AFTER: Duration = Duration::from_secs(900);

/// What a tag or a digest of a repository resolves to.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Entry {
    repository: String,
    tag_or_digest: String,
    digest: String,
}

impl Entry {
    fn is_replaced_by(&self, other: &Self) -> bool {
        self.repository == other.repository && self.tag_or_digest == other.tag_or_digest
    }
}

/// Replicates the repositories of this manager.
#[derive(Debug)]
pub struct RegistryReplicas {
    images: Images,
    node: SwarmNode,
    /// A client of this daemon's API, which leads to other nodes.
    client: Client,
    /// On how many other nodes an image is to be.
    others: usize,
    changed: Notify,
}

/// What is known of other nodes.
#[derive(Default)]
struct KnownCopies {
    held: HashSet<(String, Entry)>,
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
    pub async fn keep(&self, status: &StatusHandle) {
        let mut known = KnownCopies::default();
        let (mut store, mut pending) = (None, PendingDeletions::default());
        loop {
            store = store.or_else(|| self.node.watch_store());
            let delay = pending
                .complete(&self.images, &self.node, &self.client, status)
                .await;
            self.follow_tags();
            let nodes = self.nodes(&mut known);
            // One that is gone here has to go there too.
            let held = known.held.iter().map(|(_, entry)| entry.repository.clone());
            let names: BTreeSet<String> = held.chain(self.images.repository_names()).collect();
            for name in names {
                if let Some(path) = path_of(&name) {
                    self.spread(path, &name, &nodes, &mut known).await;
                }
            }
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
        for node in others.filter(|node| !is_dockerd(node)) {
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

    /// Replicates a repository to the required number of nodes.
    async fn spread(&self, path: &str, name: &str, nodes: &[String], known: &mut KnownCopies) {
        let wanted = self.images.with_repository(name, own_entries);
        let wanted = wanted.unwrap_or_default();
        let mut copies = 0;
        for node in ranked(name, nodes) {
            if copies == self.others {
                return;
            }
            match self.bring(path, node, &wanted, known).await {
                Ok(()) => copies += 1,
                Err(error) => {
                    tracing::warn!(
                        image = path,
                        node.id = node,
                        %error,
                        "replicating an image to a node failed, trying the next node"
                    );
                }
            }
        }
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
            if self.images.with_repository(&name, has_it) != Some(true) {
                // It was deleted meanwhile, perhaps there before it arrived.
                to.delete_manifest(&entry.digest).await?;
                for blob in blobs {
                    to.delete_blob(&blob).await?;
                }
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

    /// Adds the blobs that the other node did not have to `sent`.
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
            if to.send_blob(&blob, read).await? {
                sent.push(blob.digest);
            }
        }
        let kind = &manifest.media_type;
        let put = to.put_manifest(&entry.tag_or_digest, kind, manifest.content);
        put.await.map(drop)
    }
}

fn path_of(repository: &str) -> Option<&str> {
    repository.strip_prefix(OWN_REGISTRY)?.strip_prefix('/')
}

/// What was pushed here itself: manifests before those that name them, and then the tags.
fn own_entries(repository: &Repository) -> Vec<Entry> {
    let (mut order, mut known) = (Vec::new(), HashSet::new());
    let own = |manifest: &PushedManifest| !manifest.is_copy;
    for (digest, manifest) in &repository.manifests {
        if own(manifest) {
            add(repository, digest, &mut order, &mut known);
        }
    }
    let entry = |tag_or_digest: &String, digest: &String| Entry {
        repository: repository.name.clone(),
        tag_or_digest: tag_or_digest.clone(),
        digest: digest.clone(),
    };
    let mut entries: Vec<Entry> = order.iter().map(|digest| entry(digest, digest)).collect();
    // A referrer is listed among the tags as `SUBJECT/DIGEST`. Its manifest names its subject.
    let tags = repository.tags.iter().filter(|(tag, _)| !tag.contains('/'));
    entries.extend(
        tags.filter(|(_, digest)| known.contains(digest))
            .map(|(tag, digest)| entry(tag, digest)),
    );
    entries
}

/// Adds a manifest after everything it references. Digests are derived from content, so there are no cycles.
fn add<'a>(
    repository: &'a Repository,
    digest: &'a String,
    order: &mut Vec<&'a String>,
    known: &mut HashSet<&'a String>,
) {
    // No recursion: clients decide how deeply indexes are nested.
    let mut stack = vec![(digest, false)];
    while let Some((digest, are_children_added)) = stack.pop() {
        if are_children_added {
            order.push(digest);
        } else if let Some(manifest) = repository.manifests.get(digest)
            && known.insert(digest)
        {
            stack.push((digest, true));
            stack.extend(manifest.manifests.iter().rev().map(|child| (child, false)));
        }
    }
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
    fn an_index_comes_after_its_images_and_copies_are_not_copied() {
        let mut repository = Repository::default();
        let manifest = |manifests: &[&str], is_copy| PushedManifest {
            manifests: manifests.iter().map(|it| (*it).to_owned()).collect(),
            is_copy,
            ..PushedManifest::default()
        };
        repository.put_manifest("z", None, manifest(&[], false));
        repository.put_manifest("a", Some("1"), manifest(&["z"], false));
        repository.put_manifest("c", Some("2"), manifest(&[], true));
        repository
            .tags
            .insert("sha256:a/sha256:z".to_owned(), "z".to_owned());
        let entries = own_entries(&repository);
        let names: Vec<&str> = entries.iter().map(|it| it.tag_or_digest.as_str()).collect();
        assert_eq!(names, ["z", "a", "1"]);
    }

    #[test]
    fn indexes_may_be_nested_to_any_depth() {
        let mut repository = Repository::default();
        let name = |level: usize| format!("{level:06}");
        for level in 0..100_000 {
            let index = PushedManifest {
                manifests: vec![name(level + 1)],
                ..PushedManifest::default()
            };
            repository.manifests.insert(name(level), index);
        }
        let digests = own_entries(&repository).into_iter().map(|it| it.digest);
        assert!(digests.eq((0..100_000).rev().map(name)));
    }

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
