//! The local data of services: what counts as data, the labels that describe it, and the API for moving it.
//!
//! - [`storage`] says where a mount's files are, and [`kind`] how they bind a task. No other code classifies mounts.
//! - [`project`] derives the labels of a Compose project from them.

pub mod kind;
pub mod project;
pub mod storage;

use serde::{Deserialize, Serialize};

use self::kind::MountKind;

/// How a source in `skep.data` begins that has no files, and only keeps its services on one node.
pub const GROUP_PREFIX: &str = "group:";

/// The body of `POST /services/{id}/move`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct MoveRequest {
    /// The target's id or host name.
    pub node: String,
    /// Required if the service has data on several nodes.
    pub slot: Option<u64>,
    /// The tasks use whatever data the target has.
    pub no_copy: bool,
}

/// An item of the answer of `GET /services/{id}/data`: where one slot has one volume or directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SlotData {
    pub slot: u64,
    /// A volume's name, or an absolute path.
    pub source: String,
    #[serde(rename = "NodeID")]
    pub node_id: String,
    pub hostname: String,
    /// Host names of the nodes with data that the slot has started without.
    pub left_on: Vec<String>,
    /// The progress or failure of a move, as a sentence. Empty without one.
    pub move_status: String,
    /// The move is impossible, or has failed repeatedly.
    pub move_failed: bool,
    /// No node can take the data, so its tasks were stopped. A drain has ended with that.
    pub is_stopped: bool,
}

/// An item of the answer of `GET /services/{id}/mounts`. A mount whose slots differ in its kind has one for each kind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct MountPlace {
    pub target: String,
    /// As in the service's spec.
    pub source: String,
    pub kind: MountKind,
    /// Empty before the first task is placed, and for a mount that is not local.
    pub hostnames: Vec<String>,
}

impl MountPlace {
    /// `movable data on host1`.
    #[must_use]
    pub fn describe(&self) -> String {
        if self.hostnames.is_empty() {
            return self.kind.to_string();
        }
        let hosts = crate::problems::list(self.hostnames.iter().map(String::as_str));
        format!("{} on {hosts}", self.kind)
    }
}
