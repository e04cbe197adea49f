//! What a node and the leader exchange about the backups of a volume.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The last run that made a backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// A URL or a path, as in `skep.backup.to`.
    pub destination: String,
    /// The repository's id.
    pub repository: String,
    /// The backup, as `volume inspect` shows it.
    pub backup: serde_json::Value,
}

/// A node's request.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Report {
    /// The volume's name.
    pub volume: String,
    /// Its id in the swarm, if it is replicated.
    pub replicated: Option<String>,
    /// The last run that the node knows.
    pub run: Option<Run>,
    /// The run has just ended. Otherwise it does not replace that of another node.
    pub is_new: bool,
}

/// The labels that the swarm has for a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deployed {
    /// All labels of a replicated volume.
    Replicated(BTreeMap<String, String>),
    /// Those of the mounts of the services with a task on the node. They override a local volume's own.
    Mounted(BTreeMap<String, String>),
    /// No task on the node mounts the volume, so it may belong to no service. These are the retention policies of the
    /// services that mount a volume of its name.
    Unmounted(Vec<String>),
}

/// The leader's response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The current policy.
    pub deployed: Deployed,
    /// The last run, if another node has made it.
    pub run: Option<Run>,
    /// The ids of the backups that releases need for a rollback.
    #[serde(default)]
    pub of_releases: Vec<String>,
}
