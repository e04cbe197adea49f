//! The conversion of a volume's content: from a local volume into a replicated one, or back.
//!
//! A node copies the files while the service runs. When all volumes of one conversion are copied, the leader commits it:
//! the task stops, and the node copies the last changes and swaps the content. The old content becomes a local volume.

use serde::{Deserialize, Serialize};

/// The driver option by which a manager's API names the nodes that have a local volume of a new volume's name, the
/// chosen one first. It is never stored.
pub const SOURCES_OPTION: &str = "sources";
/// The same for the labels of the chosen volume, as JSON.
pub const LABELS_OPTION: &str = "source-labels";
/// The driver option by which a user chooses among these nodes.
pub const FROM_OPTION: &str = "from";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConversionKind {
    /// The local volume of the same name becomes the new replicated volume.
    ToReplicated,
    /// The replicated volume becomes a local volume of its primary.
    ToLocal,
    /// The content of this local volume replaces that of the replicated one.
    Promote(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conversion {
    /// Volumes with the same id are committed together.
    pub id: String,
    pub kind: ConversionKind,
    /// The node that does the work.
    pub node: String,
    /// From here on it cannot be cancelled, no task starts, and there is no failover.
    pub is_committed: bool,
    /// It has ended without a change.
    pub failure: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConversionProgress {
    Copying,
    /// Only the last changes are left.
    Copied,
    Done,
    Failed(String),
}

/// A request to replace the content of replicated volumes by that of local volumes on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promotion {
    pub id: String,
    pub node: String,
    /// The id of each replicated volume, and the name of its source.
    pub volumes: Vec<(String, String)>,
    /// Other volumes of the same task may keep their content.
    pub is_forced: bool,
}

impl Conversion {
    #[must_use]
    pub fn new(id: &str, kind: ConversionKind, node: &str) -> Self {
        Self {
            id: id.to_owned(),
            kind,
            node: node.to_owned(),
            is_committed: false,
            failure: None,
        }
    }

    /// Whether the content may be swapped at any moment.
    #[must_use]
    pub fn is_swapping(&self) -> bool {
        self.is_committed && self.failure.is_none()
    }

    /// Whether the service's spec asks for it, so that its next task cannot do with the volume as it is.
    #[must_use]
    pub fn changes_driver(&self) -> bool {
        !matches!(self.kind, ConversionKind::Promote(_))
    }

    /// What it is doing, or why it has failed. `host` is the name of its node.
    #[must_use]
    pub fn describe(&self, host: &str) -> String {
        let what = match &self.kind {
            ConversionKind::ToReplicated => "the conversion to a replicated volume".to_owned(),
            ConversionKind::ToLocal => "the conversion to a local volume".to_owned(),
            ConversionKind::Promote(source) => format!("the promotion of {source}"),
        };
        match &self.failure {
            Some(why) if self.changes_driver() => format!(
                "{what} on {host} has failed: {why}. Deploy again to retry, or with the previous driver to cancel"
            ),
            Some(why) => format!("{what} on {host} has failed: {why}"),
            None if self.is_committed => {
                format!("{what} waits for {host} to copy the last changes, with the volume unused")
            }
            None => format!("{what} is copying the files on {host}"),
        }
    }
}
