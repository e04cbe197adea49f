//! Stores containers on disk.
//!
//! ```text
//! <data root>/containers/<id>/
//!   container.json   what it was made as; written whole, renamed and synced
//!   state.json       how it fares; renamed but not synced: after a power loss nothing runs anyway
//!   upper/ work/     its writable layer
//!   rootfs/          where the shim mounts it, in the container's own mount namespace
//!   hosts hostname resolv.conf shm/
//!   <id>-json.log    its output
//! ```
//!
//! `<exec root>/containers/<id>` is the bundle that its shim works in.

mod state;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use skep_files::ignore_not_found;
use skep_objects::api::container::{Config, HostConfig, MountPoint};
use skep_objects::api::network::EndpointSettings;

use crate::disk::{load_json, save_json};
use crate::error::{EngineError, Result};

pub(crate) use state::RunState;

/// Name of a record in its container's directory.
const FILE: &str = "container.json";

/// Raised when an older daemon would misread a record.
const VERSION: u32 = 1;

/// The configuration of a container. It changes only by rename, update, connect and disconnect.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Record {
    pub version: u32,
    pub id: String,
    /// Without leading slash.
    pub name: String,
    pub created: String,
    pub image: String,
    pub image_id: String,
    pub config: Config,
    pub host_config: HostConfig,
    /// By network name: what was asked for, and the id of the network.
    #[serde(default)]
    pub endpoints: BTreeMap<String, EndpointSettings>,
    pub path: String,
    pub args: Vec<String>,
    #[serde(default)]
    pub mounts: Vec<MountRecord>,
    /// Set for a swarm task's container.
    #[serde(default)]
    pub task: Option<TaskRecord>,
    /// The error if the record could not be read. Such a container can only be removed.
    #[serde(skip)]
    pub damage: Option<String>,
}

/// The part of a swarm task that outlives the daemon. Secrets are never written.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct TaskRecord {
    pub task_id: String,
    pub service_id: String,
    pub service_name: String,
    /// Names of the networks of swarm scope among the endpoints.
    pub swarm_networks: Vec<String>,
    /// Whether it had secrets or configs, without which it cannot be started.
    pub has_files: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MountRecord {
    pub point: MountPoint,
    /// A directory or file of the host, or empty for tmpfs.
    pub source: PathBuf,
    /// For a volume: what is below its data directory.
    #[serde(default)]
    pub subpath: String,
    /// Options of the kernel's mount beyond ro and propagation; the whole list for tmpfs.
    #[serde(default)]
    pub options: Vec<String>,
    /// An anonymous volume, removed with `rm -v`.
    #[serde(default)]
    pub anonymous: bool,
    /// A volume that is to be filled from the image when it is empty.
    #[serde(default)]
    pub copy_up: bool,
    /// Bind without what is mounted below.
    #[serde(default)]
    pub non_recursive: bool,
    /// Whether read-only holds for what is mounted below.
    #[serde(default)]
    pub recursive_read_only: bool,
    /// The propagation is the daemon's choice, for a source that shows its own directories.
    #[serde(default)]
    pub own_propagation: bool,
    /// Not shown by `inspect`.
    #[serde(default)]
    pub unlisted: bool,
    /// Lower directories, topmost first, for a mount of type image.
    #[serde(default)]
    pub lower: Vec<PathBuf>,
}

impl Record {
    /// Ids of the images that it mounts.
    pub(crate) fn mounted_images(&self) -> impl Iterator<Item = &String> {
        let mounts = self.mounts.iter();
        mounts.filter_map(|mount| (mount.point.kind == "image").then_some(&mount.point.name))
    }

    /// Names of the volumes that it mounts.
    pub(crate) fn volumes(&self) -> impl Iterator<Item = &String> {
        let mounts = self.mounts.iter();
        mounts.filter_map(|mount| (mount.point.kind == "volume").then_some(&mount.point.name))
    }

    pub(crate) fn load(dir: &Path) -> Result<Self> {
        let record: Self = load_json(&dir.join(FILE))?;
        if record.version > VERSION {
            return Err(EngineError::invalid(format!(
                "record {} is of version {}, this daemon reads up to {VERSION}",
                dir.join("container.json").display(),
                record.version
            )));
        }
        Ok(record)
    }

    /// A placeholder for a record that cannot be read, so that its container is seen and removed.
    pub(crate) fn damaged(id: &str, error: &EngineError) -> Self {
        Self {
            id: id.to_owned(),
            name: id.chars().take(12).collect(),
            damage: Some(error.to_string()),
            ..Self::default()
        }
    }

    /// Writes a new record. It is visible atomically, and durable after [`sync_new`].
    pub(crate) fn save_new(&self, dir: &Path) -> Result<()> {
        let record = Self {
            version: VERSION,
            ..self.clone()
        };
        save_json(&dir.join(FILE), &record, false)
    }

    /// Whether power was lost before [`Record::save_new`] reached the disk, so that the container counts as
    /// never created. A container that was started has a state file beside its record.
    pub(crate) fn is_unwritten(dir: &Path) -> bool {
        let is_empty = std::fs::metadata(dir.join(FILE)).is_ok_and(|file| file.len() == 0);
        is_empty && !dir.join("state.json").exists()
    }

    pub(crate) fn save(&self, dir: &Path) -> Result<()> {
        if let Some(damage) = &self.damage {
            return Err(EngineError::conflict(format!(
                "container {} can only be removed: {damage}",
                self.id
            )));
        }
        let record = Self {
            version: VERSION,
            ..self.clone()
        };
        save_json(&dir.join(FILE), &record, true)
    }
}

/// Syncs a new record and its directory entry. A container that was removed meanwhile has none.
pub(crate) fn sync_new(dir: &Path) -> Result<()> {
    let path = dir.join(FILE);
    let synced = std::fs::File::open(&path).and_then(|file| file.sync_all());
    ignore_not_found(synced).map_err(EngineError::io("sync", path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_of_a_later_version_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(
            dir.path().join("container.json"),
            serde_json::to_vec(&Record {
                version: VERSION + 1,
                ..Record::default()
            })
            .unwrap(),
        )
        .unwrap();
        assert!(
            Record::load(dir.path())
                .unwrap_err()
                .to_string()
                .contains("is of version")
        );
    }

    #[test]
    fn a_new_record_without_its_content_never_was() {
        let dir = tempfile::tempdir().unwrap();
        let record = Record {
            id: "c1".to_owned(),
            ..Record::default()
        };
        record.save_new(dir.path()).unwrap();
        sync_new(dir.path()).unwrap();
        assert_eq!(Record::load(dir.path()).unwrap().id, "c1");
        assert!(!Record::is_unwritten(dir.path()));
        std::fs::write(dir.path().join(FILE), "").unwrap();
        assert!(Record::is_unwritten(dir.path()));
        RunState::default().save(dir.path(), false).unwrap();
        assert!(!Record::is_unwritten(dir.path()), "it was started");
        assert!(sync_new(&dir.path().join("gone")).is_ok());
    }
}
