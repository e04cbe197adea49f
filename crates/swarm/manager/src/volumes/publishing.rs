//! The state of a volume on each node, as a function of who uses it.
//!
//! ```text
//! PENDING_PUBLISH ──driver──> PUBLISHED ──no task uses it──> PENDING_NODE_UNPUBLISH
//!        │                        │                                  │ the node has unmounted it
//!        └──no task uses it───────┴─the node is lost──> PENDING_UNPUBLISH ──driver──> (gone)
//! ```
//!
//! A task that needs the volume again on a node waits until the old entry is gone, and gets a
//! new one. So no order to mount can overtake one to unmount.
//!
//! **Lost nodes.** A node that is down cannot unmount, and its tasks may still run. After a while the volume is detached
//! from it all the same, so that tasks elsewhere get it. Its entry stays as PENDING_NODE_UNPUBLISH with the message
//! [`DETACHED`]: should the node come back, it has to unmount before it can get the volume again.

use std::collections::BTreeSet;

use skep_csi::capability::is_for_one_node;
use skep_objects::swarmkit::volume_publish_status::State;
use skep_objects::swarmkit::{Volume, VolumePublishStatus};

/// The message of an entry whose node is lost, until the driver has detached the volume.
pub const LOST: &str = "the node is down, and the volume is being detached from it";
/// The message of an entry whose node is lost, after the volume was detached from it.
pub const DETACHED: &str = "the volume was detached from the node while it was down";

/// Whether a node can be told to mount and unmount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodePresence {
    Here,
    /// The node is down, and may come back at any time.
    Away,
    /// The node has been down for a long time.
    Lost,
    /// It was removed from the swarm.
    Gone,
}

/// The entries that follow from the current ones. `users` are the nodes with tasks that use the volume.
pub fn next_status(
    volume: &Volume,
    users: &BTreeSet<&str>,
    presence: impl Fn(&str) -> NodePresence,
) -> Vec<VolumePublishStatus> {
    let known = volume.publish_status.iter();
    let mut entries: Vec<VolumePublishStatus> = known
        .filter_map(|entry| {
            let node = entry.node_id.as_str();
            next_entry(entry, users.contains(node), presence(node))
        })
        .collect();
    if volume.volume_info.is_none() || volume.pending_delete {
        return entries;
    }
    let access = volume
        .spec
        .as_ref()
        .and_then(|spec| spec.access_mode.as_ref());
    let is_exclusive = access.is_none_or(is_for_one_node);
    for node in users {
        let has_entry = entries.iter().any(|entry| entry.node_id == **node);
        let is_taken = is_exclusive && entries.iter().any(|entry| !is_detached(entry));
        if !has_entry && !is_taken && presence(node) == NodePresence::Here {
            entries.push(VolumePublishStatus {
                node_id: (*node).to_owned(),
                state: State::PendingPublish.into(),
                ..VolumePublishStatus::default()
            });
        }
    }
    entries
}

/// Whether the volume is being detached from a lost node, which has not unmounted it.
pub fn is_detaching(entry: &VolumePublishStatus) -> bool {
    entry.state() == State::PendingUnpublish && entry.message == LOST
}

/// Whether the storage system has detached the volume from a lost node.
pub fn is_detached(entry: &VolumePublishStatus) -> bool {
    entry.state() == State::PendingNodeUnpublish && entry.message == DETACHED
}

fn next_entry(
    entry: &VolumePublishStatus,
    is_used: bool,
    node: NodePresence,
) -> Option<VolumePublishStatus> {
    let to = |state: State, message: &str| {
        Some(VolumePublishStatus {
            state: state.into(),
            message: message.to_owned(),
            ..entry.clone()
        })
    };
    match (entry.state(), node) {
        // The node came back before the volume was detached, so it can unmount.
        (State::PendingUnpublish, NodePresence::Here) if is_detaching(entry) => {
            to(State::PendingNodeUnpublish, "")
        }
        (State::PendingUnpublish, _) => Some(entry.clone()),
        (State::PendingNodeUnpublish, NodePresence::Gone) if is_detached(entry) => None,
        (State::PendingNodeUnpublish, _) if is_detached(entry) => Some(entry.clone()),
        (_, NodePresence::Gone) => to(State::PendingUnpublish, ""),
        // The node was never told of the volume, but the driver may have attached it.
        (State::PendingPublish, NodePresence::Lost) => to(State::PendingUnpublish, ""),
        (State::PendingPublish, _) if !is_used => to(State::PendingUnpublish, ""),
        (State::Published | State::PendingNodeUnpublish, NodePresence::Lost) => {
            to(State::PendingUnpublish, LOST)
        }
        (State::Published, _) if !is_used => to(State::PendingNodeUnpublish, ""),
        (State::PendingPublish | State::Published | State::PendingNodeUnpublish, _) => {
            Some(entry.clone())
        }
    }
}
