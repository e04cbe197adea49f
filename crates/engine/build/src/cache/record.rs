//! Records of the cache, as they are stored on disk.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use skep_files::{Durability, replace};
use skep_image::LayerMeasure;

use crate::BuildError;

/// What is known of a snapshot or a mount.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Record {
    pub key: String,
    /// Keys of other steps that wrote the same.
    pub aliases: Vec<String>,
    /// As users see it.
    pub description: String,
    /// The step that used it last, by the image that was built and its place in the graph; may be empty.
    pub step: String,
    /// The snapshot below; may be empty.
    pub parent: String,
    /// Seconds since 1970.
    pub created: u64,
    pub last_used: u64,
    pub uses: u64,
    /// Bytes on the disk, once they were counted.
    pub bytes: Option<u64>,
    /// Digest and size of the layer, once an image needed them.
    pub measure: Option<Measure>,
    /// The boot in which it was written; empty once it is known to be synced.
    pub unsynced_since: String,
}

/// [`LayerMeasure`] on the disk.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Measure {
    diff_id: String,
    archive_bytes: u64,
    content_bytes: u64,
}

impl From<LayerMeasure> for Measure {
    fn from(measure: LayerMeasure) -> Self {
        Self {
            diff_id: measure.diff_id,
            archive_bytes: measure.archive_bytes,
            content_bytes: measure.content_bytes,
        }
    }
}

impl From<Measure> for LayerMeasure {
    fn from(measure: Measure) -> Self {
        Self {
            diff_id: measure.diff_id,
            archive_bytes: measure.archive_bytes,
            content_bytes: measure.content_bytes,
        }
    }
}

impl Record {
    pub fn new(key: &str, description: &str, parent: &str) -> Self {
        Self {
            key: key.to_owned(),
            description: description.to_owned(),
            parent: parent.to_owned(),
            created: now(),
            last_used: now(),
            uses: 1,
            unsynced_since: boot_id(),
            ..Self::default()
        }
    }

    /// Reads a record; none if it is incomplete, or about files that a loss of power may have taken.
    pub fn load(path: &Path) -> Option<Self> {
        let text = std::fs::read(path).ok()?;
        let record: Self = serde_json::from_slice(&text).ok()?;
        let is_there = record.unsynced_since.is_empty() || record.unsynced_since == boot_id();
        is_there.then_some(record)
    }

    pub fn save(&self, path: &Path) -> Result<(), BuildError> {
        let text = serde_json::to_vec(self).map_err(std::io::Error::other);
        let written = text.and_then(|text| replace(path, &text, 0o666, Durability::Cached));
        written.map_err(BuildError::io("write", path))
    }

    pub fn touch(&mut self) {
        self.last_used = now();
        self.uses += 1;
    }
}

/// Seconds since 1970.
pub(crate) fn now() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_secs())
}

/// The kernel's boot id, which changes at each boot.
fn boot_id() -> String {
    let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id");
    id.map_or_else(|_| "unknown".to_owned(), |id| id.trim().to_owned())
}

/// Bytes on the disk below a directory. A file with several names counts once.
pub(crate) fn bytes_below(dir: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt;
    let mut seen = std::collections::HashSet::new();
    let (mut bytes, mut todo) = (0, vec![dir.to_owned()]);
    while let Some(dir) = todo.pop() {
        for entry in std::fs::read_dir(dir).into_iter().flatten().flatten() {
            let Ok(meta) = entry.metadata() else {
                continue;
            };
            if meta.is_dir() {
                todo.push(entry.path());
            } else if meta.nlink() > 1 && !seen.insert((meta.dev(), meta.ino())) {
                continue;
            }
            bytes += meta.blocks() * 512;
        }
    }
    bytes
}
