//! The image store of one daemon.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use skep_objects::platform::Platform;

use super::ImageError;
use super::arrivals::ArrivingBlob;
use super::blobs::Blobs;
use super::find::{find, find_any};
use super::image::Image;
use super::implicit_dirs::correction_paths;
use super::index::{Index, Record};
use super::layers::Layers;
use super::own_registry::OwnRegistry;
use super::registry::{Registry, RegistryConfig, SwarmMember};
use super::remove::ImageUsers;
use super::swarm::{ArrivingDocument, Neighbours};
use super::uploads::OpenUploads;
use crate::timings::ImageTimes;

/// What happened to an image, for the event stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageEvent {
    /// `pull`, `push`, `tag`, `untag`, `delete`, `import`, `load`, `save`, `create`.
    pub action: &'static str,
    /// Id, or the name for pull and push.
    pub id: String,
    /// The attribute `name`.
    pub name: String,
    /// The image's labels, which are attributes too.
    pub labels: BTreeMap<String, String>,
}

/// Layers that are unpacked at a time.
const MAX_UNPACKING: usize = 4;

type EventSink = Box<dyn Fn(ImageEvent) + Send + Sync>;

/// The images of one data root. Cheap to clone.
#[derive(Clone)]
pub struct Images(pub(super) Arc<Inner>);

pub(super) struct Inner {
    pub blobs: Blobs,
    pub layers: Layers,
    pub index: Mutex<Index>,
    pub registry: Registry,
    /// Layers and blobs that operations under way need, with a count.
    pub pins: Mutex<BTreeMap<String, usize>>,
    /// Images that operations under way need, by id, with a count.
    pub held: Mutex<BTreeMap<String, usize>>,
    /// The same by name.
    pub held_names: parking_lot::Mutex<BTreeMap<String, usize>>,
    /// Whether pinned content should have been removed. It is removed when the last pin is released.
    pub owes_sweep: AtomicBool,
    /// One download and one unpacking of a layer at a time.
    pub layer_locks: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>,
    /// Limits how many pulled layers are unpacked at once.
    pub unpacking: tokio::sync::Semaphore,
    /// By which `host:port` this node's own registry is known.
    pub own_registry: parking_lot::Mutex<OwnRegistry>,
    /// Blobs that clients send in parts.
    pub uploads: Mutex<OpenUploads>,
    /// Blobs that are being downloaded.
    pub arrivals: Mutex<BTreeMap<String, ArrivingBlob>>,
    /// Manifests and the like that pulls under way are about to have.
    pub documents: parking_lot::Mutex<BTreeMap<String, ArrivingDocument>>,
    /// The other nodes of this host's swarm.
    pub neighbours: parking_lot::Mutex<Option<Arc<dyn Neighbours>>>,
    pub users: OnceLock<Arc<dyn ImageUsers>>,
    events: OnceLock<EventSink>,
    pub times: ImageTimes,
}

impl std::fmt::Debug for Images {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Images")
            .field("layers", &self.0.layers)
            .finish_non_exhaustive()
    }
}

impl Images {
    /// Opens the store below `root`, and removes what a crash left unfinished.
    pub fn open(root: &Path, registry: RegistryConfig) -> Result<Self, ImageError> {
        let images = Self(Arc::new(Inner {
            blobs: Blobs::open(root)?,
            layers: Layers::open(root)?,
            index: Mutex::new(Index::open(root)?),
            registry: Registry::new(registry),
            pins: Mutex::default(),
            held: Mutex::default(),
            held_names: parking_lot::Mutex::default(),
            owes_sweep: AtomicBool::new(false),
            layer_locks: Mutex::default(),
            unpacking: tokio::sync::Semaphore::new(MAX_UNPACKING),
            own_registry: parking_lot::Mutex::default(),
            uploads: Mutex::default(),
            arrivals: Mutex::default(),
            documents: parking_lot::Mutex::default(),
            neighbours: parking_lot::Mutex::default(),
            users: OnceLock::new(),
            events: OnceLock::new(),
            times: ImageTimes::default(),
        }));
        images.0.blobs.remove_old_partials();
        images.forget_lost()?;
        if let Err(error) = images.index().tidy_repositories() {
            tracing::warn!(%error, "removing unused registry data failed; it stays until the next prune");
        }
        images.sweep()?;
        Ok(images)
    }

    /// Forgets images that were built just before a loss of power.
    fn forget_lost(&self) -> Result<(), ImageError> {
        let mut index = self.index();
        let is_lost = |record: &&Record| {
            let mut layers = record.layers.iter();
            layers.any(|layer| self.0.layers.has_lost(&layer.diff_id))
        };
        let lost: Vec<String> = index
            .records
            .values()
            .filter(is_lost)
            .map(|one| one.id.clone())
            .collect();
        for id in lost {
            tracing::warn!(image.id = %id, "image was not synced to disk before a power loss; build it again");
            index.remove(&id)?;
            index.rename(|names| {
                names.tags.retain(|_, target| *target != id);
                names.digests.retain(|_, target| *target != id);
            })?;
        }
        Ok(())
    }

    /// Runs blocking disk I/O on a dedicated thread: the daemon has few others, and they serve the swarm. The work runs to
    /// completion even if the caller stops waiting.
    pub(super) async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> Result<T, ImageError> + Send + 'static,
    ) -> Result<T, ImageError> {
        let images = self.clone();
        let done = skep_async::spawn_blocking(move || work(&images)).await;
        done.map_err(|_| ImageError::Interrupted)?
    }

    /// How long pulls and the like took.
    pub fn times(&self) -> &ImageTimes {
        &self.0.times
    }

    /// Sets the source that reports which images containers use; to be called once.
    pub fn set_users(&self, users: Arc<dyn ImageUsers>) {
        let _ = self.0.users.set(users);
    }

    /// Sets the event listener; to be called once.
    pub fn set_events(&self, sink: impl Fn(ImageEvent) + Send + Sync + 'static) {
        let _ = self.0.events.set(Box::new(sink));
    }

    /// Changes what the daemon configuration says of registries.
    pub fn set_registry_config(&self, config: RegistryConfig) {
        self.0.registry.set_config(config);
    }

    /// Says what this host has of its swarm, for registries of other hosts of it.
    pub fn set_swarm(&self, swarm: SwarmMember) {
        let config = RegistryConfig::clone(&self.0.registry.config());
        self.0
            .registry
            .set_config(RegistryConfig { swarm, ..config });
    }

    /// Finds an image by name, digest, id or the unique beginning of an id. Any name will do before a digest: tasks have
    /// images by digests that no registry may know.
    pub fn resolve(&self, name: &str) -> Result<Image, ImageError> {
        let index = self.index();
        let id = find_any(&index, name)?;
        Image::load(&index, &self.0.blobs, &id)
    }

    /// [`Images::resolve`], for a platform: none means any.
    pub fn resolve_for(&self, name: &str, wanted: Option<&Platform>) -> Result<Image, ImageError> {
        let image = self.resolve(name)?;
        image.check_platform(name, wanted)?;
        Ok(image)
    }

    /// The same for image lookups: a digest matches only together with a repository that has it.
    pub fn named_for(&self, name: &str, wanted: Option<&Platform>) -> Result<Image, ImageError> {
        let index = self.index();
        let image = Image::load(&index, &self.0.blobs, &find(&index, name)?.id)?;
        image.check_platform(name, wanted)?;
        Ok(image)
    }

    /// The image of exactly this id.
    pub fn by_id(&self, id: &str) -> Result<Image, ImageError> {
        Image::load(&self.index(), &self.0.blobs, id)
    }

    /// Bytes of a manifest, config or layer in its transfer form; none if it is not stored here.
    pub fn blob_bytes(&self, digest: &str) -> u64 {
        self.0.blobs.size(digest).unwrap_or(0)
    }

    /// All images whose configuration can be read. An unreadable one is left out.
    pub fn list(&self) -> Vec<Image> {
        let index = self.index();
        let images = index.records.keys().filter_map(|id| {
            Image::load(&index, &self.0.blobs, id)
                .inspect_err(|error| {
                    tracing::warn!(image.id = %id, %error, "image skipped: its config cannot be read");
                })
                .ok()
        });
        images.collect()
    }

    /// Ids of the images that others were made from.
    pub fn parents(&self) -> BTreeSet<String> {
        let index = self.index();
        let parents = index.records.values();
        parents.filter_map(|record| record.parent.clone()).collect()
    }

    /// Ids of the images that were made from this one, at once or by way of others.
    pub fn descendants(&self, id: &str) -> BTreeSet<String> {
        let index = self.index();
        let (mut found, mut todo) = (BTreeSet::new(), vec![id.to_owned()]);
        while let Some(id) = todo.pop() {
            for child in index.children(&id) {
                if found.insert(child.id.clone()) {
                    todo.push(child.id.clone());
                }
            }
        }
        found
    }

    /// What the store knows of an image, by its whole id. What the image says of itself is not read.
    pub fn record_of(&self, id: &str) -> Result<Record, ImageError> {
        let index = self.index();
        let record = index.records.get(id).cloned();
        record.ok_or_else(|| ImageError::NotFound(id.to_owned()))
    }

    /// Lower directories for overlayfs, topmost first, as it wants them.
    pub fn lower_dirs(&self, image: &Image) -> Vec<PathBuf> {
        self.lower_dirs_of(&image.record)
    }

    /// The same by the image's record.
    pub fn lower_dirs_of(&self, record: &Record) -> Vec<PathBuf> {
        overlay_stack(&self.layer_dirs(record))
    }

    /// The directory of each layer, the lowest first. Equal layers have one directory.
    pub fn layer_dirs(&self, record: &Record) -> Vec<PathBuf> {
        let layers = record.layers.iter();
        layers
            .map(|layer| self.0.layers.path(&layer.diff_id))
            .collect()
    }

    pub(super) fn index(&self) -> MutexGuard<'_, Index> {
        // A panic while it was held leaves an index that is still equal to the disk.
        self.0
            .index
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    /// Notifies event listeners that an image was created.
    pub fn tell_created(&self, id: &str) {
        self.emit("create", id, id, self.labels_of(id));
    }

    pub(super) fn emit(
        &self,
        action: &'static str,
        id: &str,
        name: &str,
        labels: BTreeMap<String, String>,
    ) {
        if let Some(sink) = self.0.events.get() {
            sink(ImageEvent {
                action,
                id: id.to_owned(),
                name: name.to_owned(),
                labels,
            });
        }
    }

    /// An image's labels, for events; none when the image is gone.
    pub(super) fn labels_of(&self, id: &str) -> BTreeMap<String, String> {
        let image = self.by_id(id).ok();
        let labels = image.and_then(|image| image.config.labels());
        labels.unwrap_or_default()
    }

    /// The lock of one layer or blob.
    pub(super) fn lock_of(&self, digest: &str) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self
            .0
            .layer_locks
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner());
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        locks.entry(digest.to_owned()).or_default().clone()
    }
}

/// The lower directories for overlayfs, topmost first, of layers that are given lowest first. They include the
/// corrections of implicit directories, also that of a base image.
pub fn overlay_stack(layers: &[PathBuf]) -> Vec<PathBuf> {
    let mut stack = Vec::new();
    for (layer, correction) in layers.iter().zip(correction_paths(layers)) {
        stack.push(layer.clone());
        stack.extend(correction.exists().then_some(correction));
    }
    stack.reverse();
    // overlayfs rejects duplicates, and the lower ones add nothing. Empty layers are identical, and images have many.
    let mut seen = BTreeSet::new();
    stack.retain(|dir| seen.insert(dir.clone()));
    stack
}

/// RFC 3339, in UTC, to the nanosecond.
pub(super) fn now() -> String {
    time::OffsetDateTime::now_utc()
        .format(&time::format_description::well_known::Rfc3339)
        .unwrap_or_default()
}
