//! What `docker buildx du` shows, and what `prune` removes.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::Cache;
use super::record::{Record, bytes_below};
use super::snapshots::Snapshot;
use crate::BuildError;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CacheEntry {
    pub id: String,
    pub parents: Vec<String>,
    /// `regular` for what a step wrote, `exec.cachemount` for a cache of `RUN`.
    pub kind: &'static str,
    /// As the step was called.
    pub description: String,
    /// Bytes on the disk.
    pub bytes: u64,
    pub created: SystemTime,
    pub last_used: SystemTime,
    pub usage_count: u64,
    /// A build has it now.
    pub is_in_use: bool,
    /// An image shares it, so removing it frees no space.
    pub is_shared: bool,
}

#[derive(Debug, Clone, Default)]
pub struct PruneOptions {
    pub all: bool,
    /// `id`, `parent`, `type`, `description`, `inuse`, `shared`, `private`, `until` and `unused-for`, with a
    /// value each. All must match.
    pub filters: Vec<(String, String)>,
    /// So many bytes stay (`--reserved-space`, `--keep-storage`), those used last.
    pub keep_bytes: u64,
    /// No more than so many bytes stay, whatever the filters say; 0 is no limit.
    pub max_bytes: u64,
}

#[derive(Debug, Clone, Default)]
pub struct Pruned {
    pub entries: Vec<CacheEntry>,
    /// Bytes that the disk gained.
    pub bytes: u64,
}

impl CacheEntry {
    fn new(id: &str, kind: &'static str, record: &Record, bytes: u64) -> Self {
        let time = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
        let parents = [record.parent.clone()].into_iter();
        Self {
            id: id.to_owned(),
            parents: parents.filter(|parent| !parent.is_empty()).collect(),
            kind,
            description: record.description.clone(),
            bytes,
            created: time(record.created),
            last_used: time(record.last_used),
            usage_count: record.uses,
            is_in_use: false,
            is_shared: false,
        }
    }

    /// Whether all of these filters match, which are those of [`PruneOptions::filters`].
    ///
    /// # Errors
    /// An unknown filter.
    pub fn matches_all(&self, filters: &[(String, String)]) -> Result<bool, BuildError> {
        for (key, value) in filters {
            if !self.matches(key, value)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether one of Docker's filters matches.
    fn matches(&self, key: &str, value: &str) -> Result<bool, BuildError> {
        let (key, is_negated) = match key.strip_suffix('!') {
            Some(key) => (key, true),
            None => (key, false),
        };
        let age = |since: SystemTime| {
            let limit = skep_objects::go_duration::parse(value);
            let limit = limit.map_err(BuildError::Invalid)?;
            let age = SystemTime::now().duration_since(since).unwrap_or_default();
            Ok::<_, BuildError>(age.as_nanos() >= u128::try_from(limit).unwrap_or_default())
        };
        let equals = |claim: bool| match value {
            "" | "true" | "1" => claim,
            _ => !claim,
        };
        let matches = match key {
            "id" | "ID" => self.id.starts_with(value),
            "parent" | "parents" => self.parents.iter().any(|parent| parent == value),
            "type" => self.kind == value,
            "description" => self.description.contains(value),
            "inuse" => equals(self.is_in_use),
            "shared" => equals(self.is_shared),
            "private" => equals(!self.is_shared),
            // `docker system prune` asks all kinds of objects for the same; steps have no labels.
            "label" => false,
            "until" | "unused-for" => age(self.last_used)?,
            _ => return Err(BuildError::invalid(format!("invalid filter {key:?}"))),
        };
        Ok(matches != is_negated)
    }
}

impl Cache {
    /// Everything that can be removed. Blocks.
    pub fn entries(&self) -> Vec<CacheEntry> {
        let _upkeep = self.upkeep.lock();
        self.list()
    }

    fn list(&self) -> Vec<CacheEntry> {
        let linked = self.images.linked_layers().unwrap_or_default();
        let all: Vec<Arc<Snapshot>> = self.snapshots.lock().all.values().cloned().collect();
        let mut entries = Vec::new();
        for snapshot in all {
            let bytes = snapshot.bytes();
            let diff = snapshot.diff();
            entries.push(CacheEntry {
                // One for the cache itself and one for this list.
                is_in_use: Arc::strong_count(&snapshot) > 2,
                is_shared: linked.iter().any(|(_, target)| *target == diff),
                ..CacheEntry::new(&snapshot.id, "regular", &snapshot.record(), bytes)
            });
        }
        for (name, dir, record, is_in_use) in self.mounts.list() {
            entries.push(CacheEntry {
                is_in_use,
                ..CacheEntry::new(&name, "exec.cachemount", &record, bytes_below(&dir))
            });
        }
        entries
    }

    /// Removes what the options say, the longest unused first. Blocks.
    pub fn prune(&self, options: &PruneOptions) -> Result<Pruned, BuildError> {
        let _upkeep = self.upkeep.lock();
        let mut entries = self.list();
        // Among entries used in one build, the newest is removed first, because the others do not depend on it.
        entries.sort_by_key(|entry| (entry.last_used, std::cmp::Reverse(entry.created)));
        let mut left: u64 = entries.iter().map(|entry| entry.bytes).sum();
        let mut pruned = Pruned::default();
        for entry in entries {
            let is_too_much = options.max_bytes > 0 && left > options.max_bytes;
            let mut is_removed = left > options.keep_bytes || options.keep_bytes == 0;
            is_removed &= options.all || !entry.is_shared;
            is_removed &= entry.matches_all(&options.filters)?;
            if options.max_bytes > 0 {
                is_removed &= is_too_much;
            }
            if !is_removed || entry.is_in_use || !self.remove_entry(&entry)? {
                continue;
            }
            left -= entry.bytes;
            pruned.bytes += if entry.is_shared { 0 } else { entry.bytes };
            pruned.entries.push(entry);
        }
        let is_plain = options.filters.is_empty() && options.max_bytes == 0;
        let all = is_plain && options.keep_bytes == 0;
        self.folders.sweep(all, |dir| self.remove_files(dir));
        Ok(pruned)
    }

    fn remove_entry(&self, entry: &CacheEntry) -> Result<bool, BuildError> {
        match entry.kind {
            "regular" => self.remove(&entry.id),
            _ => self.mounts.remove(&entry.id, |dir| self.remove_files(dir)),
        }
    }

    /// Keeps the cache within its limit, and brings what is new to the disk. Blocks.
    pub fn tidy(&self) {
        self.sync();
        let max_bytes = self.limit();
        let options = PruneOptions {
            all: true,
            max_bytes,
            ..PruneOptions::default()
        };
        match self.prune(&options) {
            Ok(pruned) if pruned.entries.is_empty() => {}
            Ok(pruned) => {
                tracing::info!(bytes = pruned.bytes, "build cache pruned to its size limit");
            }
            Err(error) => {
                tracing::warn!(%error, "pruning the build cache to its size limit failed")
            }
        }
    }

    /// A tenth of the disk, and no less than 2 GB.
    fn limit(&self) -> u64 {
        let disk = rustix::fs::statvfs(&self.root);
        let bytes = disk.map_or(0, |disk| disk.f_blocks.saturating_mul(disk.f_frsize));
        (bytes / 10).max(2_000_000_000)
    }
}
