//! The numbers of data formats, and which of them a node can be trusted to read.

use crate::swarmkit::Node;
use crate::{DATA_FORMAT_LABEL, UPGRADE_PENDING_LABEL};

/// The format that every supported release reads.
pub const OLDEST: u32 = 1;
/// The newest format that this program reads.
pub const NEWEST: u32 = 2;

/// The gRPC metadata in which a joining node names its [`NEWEST`]. 0.3.0 sends none.
pub const JOIN_METADATA: &str = "skep-data-format";

/// Why a node might not read a format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    #[error("has not connected yet")]
    Undescribed,
    #[error("runs an earlier version of skep")]
    EarlierProgram,
    #[error("can still be rolled back to its previous program")]
    PendingUpgrade,
}

/// The format in a label or in metadata.
#[must_use]
pub fn parse(text: Option<&str>) -> u32 {
    text.and_then(|text| text.parse().ok()).unwrap_or(OLDEST)
}

/// Why this node cannot be a manager of a store in this format.
#[must_use]
pub fn obstacle(node: &Node, format: u32) -> Option<Obstacle> {
    // dockerd keeps skep's records without reading them.
    if format <= OLDEST || node.runs_dockerd() {
        return None;
    }
    let Some(labels) = node.engine_labels() else {
        return Some(Obstacle::Undescribed);
    };
    if parse(labels.get(DATA_FORMAT_LABEL).map(String::as_str)) < format {
        return Some(Obstacle::EarlierProgram);
    }
    labels
        .contains_key(UPGRADE_PENDING_LABEL)
        .then_some(Obstacle::PendingUpgrade)
}
