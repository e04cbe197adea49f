//! The cache of one host: opens it, finds snapshots and keeps new ones.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use skep_files::ignore_not_found;
use skep_image::Images;
use skep_image::tree::TempTree;
use skep_objects::ids::new_hex_id;

use super::folders::Folders;
use super::mounts::Mounts;
use super::record::Record;
use super::snapshots::Snapshot;
use crate::BuildError;

/// Digits in the name of a directory.
pub(super) const NAME_DIGITS: usize = 26;
/// Digests of files that are kept in memory.
const MAX_DIGESTS: usize = 10_000;

/// The build cache of a host; the module says what is on its disk.
#[derive(Debug)]
pub(crate) struct Cache {
    pub(super) root: PathBuf,
    pub(super) images: Images,
    pub(super) snapshots: Mutex<Snapshots>,
    pub(super) mounts: Mounts,
    pub(super) folders: Folders,
    /// Held while the users of snapshots are counted: the counting code holds them too, but is not a user.
    pub(super) upkeep: Mutex<()>,
    /// Digests of files in the results of steps, by the step's key and the files' names.
    digests: Mutex<HashMap<String, String>>,
}

#[derive(Debug, Default)]
pub(super) struct Snapshots {
    pub all: BTreeMap<String, Arc<Snapshot>>,
    /// The newest of each key.
    pub by_key: HashMap<String, String>,
}

impl Snapshots {
    fn insert(&mut self, snapshot: Arc<Snapshot>) {
        let record = snapshot.record();
        for key in record.aliases.into_iter().chain([record.key]) {
            self.by_key.insert(key, snapshot.id.clone());
        }
        self.all.insert(snapshot.id.clone(), snapshot);
    }
}

impl Cache {
    /// Loads the cache from disk and removes unusable entries. Blocks.
    pub fn open(root: &Path, images: Images) -> Result<Self, BuildError> {
        let scratch = root.join("scratch");
        ignore_not_found(skep_image::tree::remove_all(&scratch))
            .map_err(BuildError::io("remove", scratch))?;
        for dir in ["scratch", "snapshots", "mounts", "folders"] {
            let dir = root.join(dir);
            fs::create_dir_all(&dir).map_err(BuildError::io("create", dir))?;
        }
        let cache = Self {
            root: root.to_owned(),
            images,
            snapshots: Mutex::default(),
            mounts: Mounts::open(root.join("mounts"))?,
            folders: Folders::new(root.join("folders")),
            upkeep: Mutex::default(),
            digests: Mutex::default(),
        };
        cache.load_snapshots()?;
        Ok(cache)
    }

    fn load_snapshots(&self) -> Result<(), BuildError> {
        let dir = self.root.join("snapshots");
        let linked = self.images.linked_layers()?;
        let mut found = Vec::new();
        for entry in fs::read_dir(&dir)
            .map_err(BuildError::io("list", &dir))?
            .flatten()
        {
            match Snapshot::load(entry.path()) {
                Some(snapshot) => found.push(Arc::new(snapshot)),
                None => {
                    // An image may be the only reference to it.
                    self.give_to_images(&entry.path().join("diff"), &linked)?;
                    self.remove_files(&entry.path())?;
                }
            }
        }
        found.sort_by_key(|snapshot| snapshot.record().created);
        let mut snapshots = self.snapshots.lock();
        found
            .into_iter()
            .for_each(|snapshot| snapshots.insert(snapshot));
        Ok(())
    }

    /// A directory for a step; it goes when it is dropped.
    pub fn scratch(&self) -> Result<TempTree, BuildError> {
        let dir = self.root.join("scratch");
        let made = TempTree::create(&dir, "step-");
        made.map_err(BuildError::io("create a directory in", dir))
    }

    /// What a step of this key wrote.
    pub fn find(&self, key: &str) -> Option<Arc<Snapshot>> {
        let snapshots = self.snapshots.lock();
        let id = snapshots.by_key.get(key)?;
        snapshots.all.get(id).cloned()
    }

    /// Keeps the directory `diff` below a step's scratch directory.
    pub fn keep(
        &self,
        scratch: TempTree,
        (key, description, parent): (&str, &str, &str),
    ) -> Result<Arc<Snapshot>, BuildError> {
        for entry in fs::read_dir(scratch.path()).into_iter().flatten().flatten() {
            if entry.file_name() != "diff" {
                let path = entry.path();
                let removed = match entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    true => skep_image::tree::remove_all(&path),
                    false => fs::remove_file(&path),
                };
                removed.map_err(BuildError::io("remove", path))?;
            }
        }
        let id = new_hex_id()[..NAME_DIGITS].to_owned();
        let record = Record::new(key, description, parent);
        let root = self.root.join("snapshots");
        let snapshot = Arc::new(Snapshot::keep(scratch.path(), &root, id, record)?);
        // Nothing is left there.
        let _ = scratch.keep();
        self.snapshots.lock().insert(snapshot.clone());
        Ok(snapshot)
    }

    /// Takes over the directory of an image's layer as what a step of this key wrote. Blocks.
    pub fn adopt(&self, record: Record, diff_id: &str) -> Result<(), BuildError> {
        if self.find(&record.key).is_some() {
            return Ok(());
        }
        let id = &new_hex_id()[..NAME_DIGITS];
        let dir = self.root.join("snapshots").join(id);
        fs::create_dir(&dir).map_err(BuildError::io("create", &dir))?;
        if !self.images.lend(diff_id, &dir.join("diff"))? {
            self.add_alias(record.key, diff_id)?;
            return fs::remove_dir(&dir).map_err(BuildError::io("remove", dir));
        }
        record.save(&dir.join("record.json"))?;
        if let Some(snapshot) = Snapshot::load(dir) {
            self.snapshots.lock().insert(Arc::new(snapshot));
        }
        Ok(())
    }

    /// Notes that another step wrote the same as one whose snapshot is a layer already.
    fn add_alias(&self, key: String, diff_id: &str) -> Result<(), BuildError> {
        let linked = self.images.linked_layers()?;
        let target = linked.iter().find(|(begin, _)| diff_id.starts_with(begin));
        let mut snapshots = self.snapshots.lock();
        let is_target =
            |own: &&Arc<Snapshot>| target.is_some_and(|(_, target)| own.diff() == *target);
        if let Some(snapshot) = snapshots.all.values().find(is_target).cloned() {
            snapshot.change(|record| record.aliases.push(key.clone()));
            snapshots.by_key.insert(key, snapshot.id.clone());
        }
        Ok(())
    }

    /// A digest that [`Cache::keep_digest`] was given.
    pub fn digest(&self, of: &str) -> Option<String> {
        self.digests.lock().get(of).cloned()
    }

    pub fn keep_digest(&self, of: String, digest: &str) {
        let mut digests = self.digests.lock();
        if digests.len() >= MAX_DIGESTS {
            digests.clear();
        }
        digests.insert(of, digest.to_owned());
    }

    /// Gives a snapshot that no other build will look for to the image that has it. Blocks.
    pub fn release(&self, snapshot: Arc<Snapshot>) -> Result<(), BuildError> {
        let id = snapshot.id.clone();
        drop(snapshot);
        self.remove(&id).map(drop)
    }

    /// Forgets a snapshot and deletes its files, unless it is in use. Blocks.
    pub(super) fn remove(&self, id: &str) -> Result<bool, BuildError> {
        let snapshot = {
            let mut snapshots = self.snapshots.lock();
            let is_free = snapshots
                .all
                .get(id)
                .is_some_and(|own| Arc::strong_count(own) == 1);
            if !is_free {
                return Ok(false);
            }
            let Some(snapshot) = snapshots.all.remove(id) else {
                return Ok(false);
            };
            snapshots.by_key.retain(|_, newest| newest != id);
            snapshot
        };
        self.give_to_images(&snapshot.diff(), &self.images.linked_layers()?)?;
        self.remove_files(snapshot.dir())?;
        Ok(true)
    }

    /// Gives a directory to the image store if a layer is a link to it.
    fn give_to_images(&self, diff: &Path, linked: &[(String, PathBuf)]) -> Result<(), BuildError> {
        for (diff_id, _) in linked.iter().filter(|(_, target)| target == diff) {
            self.images.take_over(diff_id, diff)?;
        }
        Ok(())
    }

    /// Deletes a directory; whatever happens, it has no place any more.
    pub(super) fn remove_files(&self, dir: &Path) -> Result<(), BuildError> {
        let trash = self
            .root
            .join("scratch")
            .join(format!("old-{}", new_hex_id()));
        fs::rename(dir, &trash).map_err(BuildError::io("rename", dir))?;
        skep_image::tree::remove_all(&trash).map_err(BuildError::io("remove", trash))
    }

    /// Brings new snapshots to the disk and notes that they are there. Blocks.
    pub fn sync(&self) {
        if let Err(error) = self.images.settle() {
            tracing::warn!(%error, "writing built images to the disk failed");
        }
        let is_new = |snapshot: &&Arc<Snapshot>| !snapshot.record().unsynced_since.is_empty();
        let new: Vec<String> = {
            let snapshots = self.snapshots.lock();
            let new = snapshots.all.values().filter(is_new);
            new.map(|snapshot| snapshot.id.clone()).collect()
        };
        if new.is_empty() {
            return;
        }
        let synced = fs::File::open(&self.root)
            .and_then(|root| rustix::fs::syncfs(root).map_err(std::io::Error::from));
        match synced {
            Ok(()) => {
                let snapshots = self.snapshots.lock();
                let synced = new.iter().filter_map(|id| snapshots.all.get(id));
                synced.for_each(|snapshot| snapshot.change(|record| record.unsynced_since.clear()));
            }
            Err(error) => tracing::warn!(%error, "writing the build cache to the disk failed"),
        }
    }
}
