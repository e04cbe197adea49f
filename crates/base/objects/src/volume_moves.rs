//! What managers and nodes tell each other about local volumes and directories, as JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::local_data::storage::Storage;

/// The most named volumes of one node that the managers store.
pub const MAX_VOLUMES: usize = 5000;

/// A node's volume or directory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Content {
    /// The last change of it or of its first entries, in seconds since 1970.
    pub modified: i64,
    pub is_empty: bool,
    /// The files are not in the engine's own directory.
    pub is_remote: bool,
    /// They are at a path of the host, by `o: bind`, a link or a mount. Otherwise a plugin or a file server has them.
    pub is_host_path: bool,
    /// A container has the volume mounted, and may be filling it.
    pub is_used: bool,
}

impl Content {
    #[must_use]
    pub fn storage(&self) -> Storage {
        if self.is_host_path {
            Storage::HostPath
        } else if self.is_remote {
            Storage::Other
        } else {
            Storage::Volume
        }
    }
}

/// The steps of a move. The managers decide when each begins.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// The tasks run on the source, which copies their volumes.
    #[default]
    Copying,
    /// The tasks are stopping.
    Stopping,
    /// The source sends the last changes, and the target gives the copies their names.
    Finishing,
    /// The target's volumes are the valid ones. The source sets its own aside.
    Committed,
    /// The source's volumes are still the valid ones.
    Failed,
}

/// The source's last report, on which the next phase depends.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Progress {
    /// It waits for other moves, or for the target's images.
    #[default]
    Preparing,
    Copying {
        sent_bytes: u64,
        total_bytes: u64,
    },
    /// Only recent changes are missing.
    Synced,
    /// The target has exact copies on its disk.
    Installed,
    SetAside,
    Failed(String),
}

/// A node's part in a move, as its source or its target.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveAssignment {
    pub from: String,
    pub to: String,
    pub target_addr: SocketAddr,
    pub phase: Phase,
    pub volumes: BTreeSet<String>,
    /// The images that the target needs, with their registry credentials.
    pub images: BTreeMap<String, String>,
    /// The sources of bind mounts, which must exist on the target.
    pub paths: BTreeSet<String>,
}

/// A host path that becomes a slot's data when this task writes to it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PathWatch {
    pub node: String,
    pub task: String,
    /// The service's name and the slot's number, as in the claim.
    pub service: String,
    pub slot: u64,
    /// A path, or the name of a volume whose files are at one.
    pub source: String,
    /// Where the task has it.
    pub target: String,
    /// The managers know of a write, and only ask whether the file system is shared.
    pub is_written: bool,
}

/// What a node has found out about a watched path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PathFinding {
    /// It is on a file system that other nodes can have too.
    Shared,
    /// The task has written to it, or the node cannot rule that out.
    Written,
}

/// All that the managers ask of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignments {
    /// By id. Each attempt has a new one.
    pub moves: BTreeMap<String, MoveAssignment>,
    /// The paths to look for, by the id of the search.
    pub searches: BTreeMap<String, String>,
    #[serde(default)]
    pub watches: BTreeSet<PathWatch>,
}

/// A message of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Report {
    /// All named volumes, at the start of a session.
    Inventory {
        addr: SocketAddr,
        volumes: BTreeMap<String, Content>,
        /// The values of their label `skep.backup.secret`. `None` from a node that does not tell.
        #[serde(default)]
        backup_secrets: Option<BTreeMap<String, String>>,
    },
    /// One that has changed since, or that the engine has removed. One that is only missing from an inventory has vanished.
    Volume {
        name: String,
        content: Option<Content>,
        #[serde(default)]
        backup_secret: Option<String>,
    },
    Path {
        search: String,
        path: String,
        content: Option<Content>,
    },
    Move {
        id: String,
        progress: Progress,
    },
    Watched {
        watch: PathWatch,
        finding: PathFinding,
    },
}

/// The credentials stay out of logs.
impl std::fmt::Debug for MoveAssignment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "MoveAssignment({:?}, {:?})", self.volumes, self.phase)
    }
}
