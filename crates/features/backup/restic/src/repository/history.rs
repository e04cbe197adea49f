//! Which snapshots of one volume name are backups of the same volume.
//!
//! Here a local volume is identified by its name and host, which is what retention goes by. A restore also follows it
//! to other hosts, by its [identity](super::identity). A replicated volume is identified by its id in the swarm. Tags of a
//! snapshot say which kind it is of; snapshots of earlier releases have none.

use serde::{Deserialize, Serialize};

use super::Snapshot;
use crate::format::timestamp::Timestamp;

/// Followed by an id that the host gives the volume at its first backup.
const LOCAL_TAG: &str = "skep.local=";
/// Followed by the volume's id.
const REPLICATED_TAG: &str = "skep.replicated=";
/// Followed by the volume's identity, which moves and restores keep.
const IDENTITY_TAG: &str = "skep.volume=";
/// The snapshot has a dump. Followed by the preset or command that loads it.
const LOAD_TAG: &str = "skep.load=";
/// Followed by the size limit, if any, of a volume of the driver `skep`.
const IMAGE_TAG: &str = "skep.image=";
const MANUAL_TAG: &str = "skep.manual";
const INCOMPLETE_TAG: &str = "skep.incomplete";
const INCONSISTENT_TAG: &str = "skep.inconsistent";
/// Followed by the name of another volume whose backup has the same time.
const COMPANION_TAG: &str = "skep.with=";

/// The snapshot of one or more volumes that a backup is made from.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct VolumeSnapshot {
    pub time: Timestamp,
    pub volumes: Vec<String>,
}

impl VolumeSnapshot {
    /// The tags for the backup of one of its volumes.
    pub(crate) fn tags(&self, volume: &str) -> impl Iterator<Item = String> {
        let others = self.volumes.iter().filter(move |it| *it != volume);
        others.map(|other| format!("{COMPANION_TAG}{other}"))
    }
}

/// A replicated volume.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Replicas {
    /// The volume's id in the swarm.
    pub id: String,
    /// Names of the hosts that have a replica.
    pub hosts: Vec<String>,
}

/// The kind of volume that a snapshot was made of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin<'a> {
    Local,
    Replicated(&'a str),
    Untagged,
}

/// Selects the snapshots of one volume among those of its name.
#[derive(Debug)]
pub(crate) struct History<'a> {
    /// Set for a replicated volume.
    id: Option<&'a str>,
    /// Hosts that have or had the volume.
    hosts: Vec<&'a str>,
}

impl Snapshot {
    /// The tags of a new snapshot.
    pub(crate) fn tags_of(
        replicas: Option<&Replicas>,
        local_id: &str,
        is_incomplete: bool,
    ) -> Vec<String> {
        let origin = replicas.map(|it| format!("{REPLICATED_TAG}{}", it.id));
        let mut tags = vec![origin.unwrap_or_else(|| format!("{LOCAL_TAG}{local_id}"))];
        tags.extend(is_incomplete.then(|| INCOMPLETE_TAG.to_owned()));
        tags
    }

    /// Its tags for a later snapshot of the same content. That one has no companions of its time.
    pub(crate) fn tags_for_repetition(&self, local_id: &str) -> Vec<String> {
        let kept = self
            .tags
            .iter()
            .filter(|tag| !tag.starts_with(COMPANION_TAG));
        let moved = |tag: &String| {
            if tag.starts_with(LOCAL_TAG) {
                format!("{LOCAL_TAG}{local_id}")
            } else {
                tag.clone()
            }
        };
        kept.map(moved).collect()
    }

    pub(crate) fn manual_tag() -> String {
        MANUAL_TAG.to_owned()
    }

    pub(crate) fn is_manual(&self) -> bool {
        self.tags.iter().any(|tag| tag == MANUAL_TAG)
    }

    pub(crate) fn identity_tag(identity: &str) -> String {
        format!("{IDENTITY_TAG}{identity}")
    }

    /// Snapshots of 0.2.0 and earlier have none.
    pub(crate) fn tagged_identity(&self) -> Option<&str> {
        let mut tags = self.tags.iter();
        tags.find_map(|tag| tag.strip_prefix(IDENTITY_TAG))
    }

    /// The identity of the local volume that it is of. A volume's first id is also its identity.
    pub(crate) fn identity(&self) -> Option<&str> {
        let local_id = self.local_id()?;
        Some(self.tagged_identity().unwrap_or(local_id))
    }

    pub(crate) fn load_tag(load: &str) -> String {
        format!("{LOAD_TAG}{load}")
    }

    pub(crate) fn load(&self) -> Option<&str> {
        self.tags.iter().find_map(|tag| tag.strip_prefix(LOAD_TAG))
    }

    pub(crate) fn image_tag(size: &str) -> String {
        format!("{IMAGE_TAG}{size}")
    }

    pub(crate) fn image_size(&self) -> Option<&str> {
        self.tags.iter().find_map(|tag| tag.strip_prefix(IMAGE_TAG))
    }

    pub(crate) fn origin(&self) -> Origin<'_> {
        let origin = self.tags.iter().find_map(|tag| match tag.as_str() {
            tag if tag.starts_with(LOCAL_TAG) => Some(Origin::Local),
            tag => tag.strip_prefix(REPLICATED_TAG).map(Origin::Replicated),
        });
        origin.unwrap_or(Origin::Untagged)
    }

    /// Differs between local volumes that had the same name one after the other.
    pub(crate) fn local_id(&self) -> Option<&str> {
        self.tags.iter().find_map(|tag| tag.strip_prefix(LOCAL_TAG))
    }

    /// Whether it lacks files that could not be read.
    pub(crate) fn is_incomplete(&self) -> bool {
        self.tags.iter().any(|tag| tag == INCOMPLETE_TAG)
    }

    pub(crate) fn inconsistent_tag() -> String {
        INCONSISTENT_TAG.to_owned()
    }

    /// Whether its files are not of one instant.
    pub(crate) fn is_inconsistent(&self) -> bool {
        self.tags.iter().any(|tag| tag == INCONSISTENT_TAG)
    }

    /// The volumes that were to be backed up with this one.
    pub(crate) fn companions(&self) -> impl Iterator<Item = &str> {
        self.tags
            .iter()
            .filter_map(|tag| tag.strip_prefix(COMPANION_TAG))
    }

    /// A volume that was to be backed up with this one, and has no complete backup of the same time in `all`.
    pub(crate) fn missing_companion(&self, all: &[Self]) -> Option<&str> {
        self.companions().find(|volume| {
            let mut same_time = all.iter().filter(|it| it.time == self.time);
            !same_time.any(|it| it.volume() == Some(volume) && !it.is_incomplete())
        })
    }

    /// Whether it lacks neither files nor a companion, and is of one instant.
    pub(crate) fn is_complete_in(&self, all: &[Self]) -> bool {
        !self.is_incomplete() && !self.is_inconsistent() && self.missing_companion(all).is_none()
    }

    pub(crate) fn is_made_by_skep(&self) -> bool {
        self.program_version.starts_with("skep ")
    }
}

impl<'a> History<'a> {
    /// The history of a volume on `host`. `all` are the snapshots of its name.
    pub(crate) fn of(host: &'a str, replicas: Option<&'a Replicas>, all: &[&'a Snapshot]) -> Self {
        let mut history = Self::new(host, replicas.map(|it| it.id.as_str()), all);
        let hosts = replicas.into_iter().flat_map(|it| &it.hosts);
        history.hosts.extend(hosts.map(String::as_str));
        history
    }

    /// The history that a snapshot is a part of.
    pub(crate) fn around(snapshot: &'a Snapshot, all: &[&'a Snapshot]) -> Self {
        let id = match snapshot.origin() {
            Origin::Replicated(id) => Some(id),
            Origin::Local | Origin::Untagged => None,
        };
        Self::new(&snapshot.hostname, id, all)
    }

    fn new(host: &'a str, id: Option<&'a str>, all: &[&'a Snapshot]) -> Self {
        let is_tagged = |it: &&&Snapshot| Some(it.origin()) == id.map(Origin::Replicated);
        let writers = all.iter().filter(is_tagged).map(|it| it.hostname.as_str());
        let mut hosts: Vec<&str> = writers.chain([host]).collect();
        hosts.sort_unstable();
        hosts.dedup();
        Self { id, hosts }
    }

    pub(crate) fn contains(&self, snapshot: &Snapshot) -> bool {
        let is_of_host = self.hosts.contains(&snapshot.hostname.as_str());
        match snapshot.origin() {
            Origin::Replicated(id) => self.id == Some(id),
            Origin::Local => self.id.is_none() && is_of_host,
            Origin::Untagged => is_of_host,
        }
    }
}
