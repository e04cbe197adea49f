//! This node's part of replicated volumes. The agent mounts and unmounts their images, and opens a [`Gate`] for tasks
//! while this node may write. The engine keeps the record and counts the users.
//!
//! **Invariant.** After a gate was closed, [`ReplicatedVolume::users`] lists every user that may still access the volume.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::SystemTime;

use parking_lot::Mutex;
use serde_json::Value;
use skep_lease::DRIVER;
use skep_lease::messages::VolumeAssignment;
pub use skep_objects::SET_ASIDE_LABEL;
use skep_runtime::image_disk;
use tokio::sync::watch;

use super::{VolumeRecord, Volumes, image, validate_name};
use crate::error::{EngineError, Result};
use crate::timestamp;

/// Whether tasks can have a volume, or why not.
pub type Gate = std::result::Result<(), String>;

#[derive(Debug, Default)]
pub(super) struct Replication {
    /// By the swarm's id, for the volumes that the agent keeps.
    gates: watch::Sender<BTreeMap<String, Gate>>,
    status: watch::Sender<BTreeMap<String, Value>>,
    /// The names of all of the swarm's replicated volumes.
    names: Mutex<BTreeSet<String>>,
    user_left: watch::Sender<()>,
}

/// A replicated volume for the agent that keeps it. All methods may block.
#[derive(Debug, Clone)]
pub struct ReplicatedVolume {
    pub(super) volumes: Volumes,
    pub(super) id: String,
    pub(super) name: String,
}

impl Volumes {
    /// Why this host cannot have replicated volumes, if so.
    #[must_use]
    pub fn replication_blocker(&self) -> Option<String> {
        let place = image_disk::stands_on(&self.0.root);
        let place = place.map(|place| format!("its data root is on {place}"));
        let program = || image_disk::can_make().err().map(|error| error.to_string());
        place
            .or_else(image_disk::written::obstacle)
            .or_else(program)
    }

    /// The handle for a volume of the swarm. It changes nothing yet.
    ///
    /// # Errors
    /// No volume can have this name.
    pub fn replicated(&self, id: &str, name: &str) -> Result<ReplicatedVolume> {
        validate_name(name)?;
        Ok(ReplicatedVolume {
            volumes: self.clone(),
            id: id.to_owned(),
            name: name.to_owned(),
        })
    }

    /// The gates of all replicated volumes on this node, by the swarm's ids.
    #[must_use]
    pub fn gates(&self) -> watch::Receiver<BTreeMap<String, Gate>> {
        self.0.replication.gates.subscribe()
    }

    /// The `Status` of all replicated volumes on this node, by the swarm's ids.
    #[must_use]
    pub fn replication_statuses(&self) -> watch::Receiver<BTreeMap<String, Value>> {
        self.0.replication.status.subscribe()
    }

    /// Changes whenever a container or backup releases a replicated volume.
    #[must_use]
    pub fn users_leaving(&self) -> watch::Receiver<()> {
        self.0.replication.user_left.subscribe()
    }

    /// Takes up the names of the swarm's replicated volumes, and forgets those that left only a record here. Blocks.
    pub fn set_names_of_swarm(&self, names: BTreeSet<String>) {
        *self.0.replication.names.lock() = names;
        for name in self.replicated_names() {
            self.forget_leftover(&name);
        }
    }

    /// Removes the record that is all that is left of a replicated volume, unless containers still name it. Blocks.
    pub(super) fn forget_leftover(&self, name: &str) {
        let is_left = || {
            self.replicated_id(name).is_some()
                && !self.is_kept_by_swarm(name)
                && !self.image(name).exists()
        };
        if is_left() {
            self.in_turn(name, || is_left().then(|| self.delete_now(name)));
        }
    }

    /// Whether this node has a volume as a replica only, or cannot write to it for another reason.
    #[must_use]
    pub fn is_closed(&self, name: &str) -> bool {
        let id = self.replicated_id(name);
        id.is_some_and(|id| self.pass_gate(name, &id).is_err())
    }

    /// Whether this is a replicated volume that was fenced. Only valid while it has a user, because it is not mounted
    /// again before that has released it. Blocks.
    pub(crate) fn is_fenced(&self, name: &str) -> bool {
        self.replicated_id(name).is_some() && !image_disk::is_in_service(&self.data_dir(name))
    }

    fn replicated_names(&self) -> Vec<String> {
        let known = self.known();
        let copied = known.iter().filter(|(_, it)| !it.record.copied.is_empty());
        copied.map(|(name, _)| name.clone()).collect()
    }

    /// The users that have a volume mounted now.
    #[must_use]
    pub fn users_of(&self, name: &str) -> BTreeSet<String> {
        let mounted = self.device(name).map(|(_, users)| users.lock().clone());
        mounted.unwrap_or_default()
    }

    /// The users that have any replicated volume mounted.
    #[must_use]
    pub fn users_of_replicated(&self) -> BTreeSet<String> {
        let names = self.replicated_names();
        names.iter().flat_map(|name| self.users_of(name)).collect()
    }

    pub(super) fn replicated_id(&self, name: &str) -> Option<String> {
        let id = self.known().get(name)?.record.copied.clone();
        Some(id).filter(|id| !id.is_empty())
    }

    pub(super) fn is_kept_by_swarm(&self, name: &str) -> bool {
        let id = self.replicated_id(name);
        id.is_some_and(|id| self.0.replication.gates.borrow().contains_key(&id))
    }

    pub(super) fn tell_of_users(&self) {
        self.0.replication.user_left.send_replace(());
    }

    pub(super) fn replication_status(&self, id: &str) -> Option<Value> {
        self.0.replication.status.borrow().get(id).cloned()
    }

    pub(super) fn pass_gate(&self, name: &str, id: &str) -> Result<()> {
        let gate = self.0.replication.gates.borrow().get(id).cloned();
        let gate = gate.unwrap_or_else(|| Err("it is not on this node".to_owned()));
        gate.map_err(|reason| EngineError::VolumeUnavailable {
            name: name.to_owned(),
            reason,
        })
    }

    /// # Errors
    /// The name is that of a replicated volume, so no local volume may have it.
    pub fn refuse_name_of_swarm(&self, name: &str) -> Result<()> {
        let is_of_swarm = self.0.replication.names.lock().contains(name);
        if is_of_swarm && !self.known().contains_key(name) {
            return Err(only_for_its_service(name));
        }
        // A record is all that is left of one that was removed.
        if self.replicated_id(name).is_some() && !self.is_kept_by_swarm(name) {
            let is_empty = !self.image(name).exists();
            if is_of_swarm || !is_empty || self.delete_now(name).is_err() {
                return Err(only_for_its_service(name));
            }
        }
        Ok(())
    }

    pub(crate) fn refuse_outside_service(&self, name: &str) -> Result<()> {
        match self.is_kept_by_swarm(name) {
            true => Err(only_for_its_service(name)),
            false => Ok(()),
        }
    }

    pub(super) fn refuse_removal_of_replica(&self, name: &str, force: bool) -> Result<()> {
        let has_data = self.replicated_id(name).is_some() && self.image(name).exists();
        match self.is_kept_by_swarm(name) || has_data && !force {
            true => Err(EngineError::conflict(format!(
                "remove {name}: it is a replicated volume: remove it on a manager"
            ))),
            false => Ok(()),
        }
    }
}

fn only_for_its_service(name: &str) -> EngineError {
    EngineError::conflict(format!(
        "{name} is a replicated volume: only the task of its service can mount it"
    ))
}

impl ReplicatedVolume {
    /// The folder of the image.
    #[must_use]
    pub fn dir(&self) -> PathBuf {
        self.volumes.dir(&self.name)
    }

    #[must_use]
    pub fn image(&self) -> PathBuf {
        self.volumes.image(&self.name)
    }

    /// Where the image is to be mounted.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        self.volumes.data_dir(&self.name)
    }

    /// Whether the volume of this name on this host is this one. If not, its files are none of the agent's business.
    #[must_use]
    pub fn is_placed(&self) -> bool {
        self.volumes.replicated_id(&self.name).as_ref() == Some(&self.id)
    }

    /// Gives the volume a record and a folder, unless it has them.
    ///
    /// # Errors
    /// Another volume has the name, or the disk fails.
    pub fn place(&self, assignment: &VolumeAssignment) -> Result<()> {
        let (volumes, name) = (&self.volumes, &self.name);
        volumes.in_turn(name, || {
            if self.is_placed() {
                return self.update_record(assignment);
            }
            let users = volumes.known().get(name).map(|it| it.users.clone());
            let is_left = volumes.replicated_id(name).is_some() && !volumes.is_kept_by_swarm(name);
            if self.image().exists() || users.is_some() && !is_left {
                let text = "it has a local volume with this name";
                return Err(EngineError::conflict(text));
            }
            let data = self.data();
            std::fs::create_dir_all(&data).map_err(EngineError::io("create", &data))?;
            volumes.enter(self.record(assignment), None)?;
            for user in users.into_iter().flatten() {
                volumes.hold(name, &user);
            }
            Ok(())
        })
    }

    pub(super) fn record(&self, assignment: &VolumeAssignment) -> VolumeRecord {
        VolumeRecord {
            labels: Some(assignment.labels.clone()),
            options: Some(assignment.given_options()),
            copied: self.id.clone(),
            ..new_record(&self.name)
        }
    }

    fn update_record(&self, assignment: &VolumeAssignment) -> Result<()> {
        let mut known = self.volumes.known();
        let record = known.get_mut(&self.name).map(|it| &mut it.record);
        let options = assignment.given_options();
        let new = (Some(&options), Some(&assignment.labels));
        let Some(record) = record.filter(|it| (it.options.as_ref(), it.labels.as_ref()) != new)
        else {
            return Ok(());
        };
        (record.options, record.labels) = (new.0.cloned(), new.1.cloned());
        let record = record.clone();
        drop(known);
        self.volumes.event("update", &self.name, BTreeMap::new());
        record.save(&self.dir())
    }

    /// Whether the host has a volume of this name that is not replicated.
    #[must_use]
    pub fn has_local_namesake(&self) -> bool {
        let known = self.volumes.known();
        known
            .get(&self.name)
            .is_some_and(|it| it.record.copied.is_empty())
    }

    /// Grows the image, which must not be mounted.
    ///
    /// # Errors
    /// The host has no space, or the file system is damaged.
    pub fn grow(&self, size: u64) -> Result<()> {
        image::grow_at_rest(&self.image(), size)
    }

    /// Makes an empty image.
    ///
    /// # Errors
    /// The host has no space, or no program for it.
    pub fn make_image(&self, size: Option<u64>) -> Result<()> {
        image::make(&self.name, &self.dir(), size)?;
        image::settle(&self.dir())?;
        skep_files::sync_folder(&self.dir()).map_err(EngineError::io("sync", self.dir()))
    }

    /// Takes all the space that an image with a size may need.
    ///
    /// # Errors
    /// The host has not as much.
    pub fn reserve(&self, size: Option<u64>) -> Result<()> {
        // The file is longer only once its file system has grown.
        let length = || self.image().metadata().map_or(0, |it| it.len());
        size.map_or(Ok(()), |size| {
            image::reserve(&self.image(), size.min(length()))
        })
    }

    pub fn set_gate(&self, gate: Gate) {
        self.volumes
            .0
            .replication
            .gates
            .send_if_modified(|gates| gates.insert(self.id.clone(), gate.clone()) != Some(gate));
    }

    /// What `docker volume inspect` shows on this node.
    pub fn set_status(&self, status: Value) {
        let all = &self.volumes.0.replication.status;
        all.send_modify(|all| drop(all.insert(self.id.clone(), status)));
    }

    /// The users that have the volume mounted now.
    #[must_use]
    pub fn users(&self) -> BTreeSet<String> {
        self.volumes.users_of(&self.name)
    }

    /// The agent stops managing the volume. Without an image, the record is removed once no container refers to it.
    pub fn forget(&self) {
        let replication = &self.volumes.0.replication;
        replication
            .gates
            .send_modify(|gates| drop(gates.remove(&self.id)));
        replication
            .status
            .send_modify(|all| drop(all.remove(&self.id)));
        self.volumes.forget_leftover(&self.name);
    }
}

pub(super) fn new_record(name: &str) -> VolumeRecord {
    VolumeRecord {
        name: name.to_owned(),
        created: timestamp::text_in_seconds(SystemTime::now()),
        driver: DRIVER.to_owned(),
        ..VolumeRecord::default()
    }
}
