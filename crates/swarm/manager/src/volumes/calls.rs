//! Which calls to its driver a volume needs, and what their answers change in the store.
//!
//! Every call may have been made before: by a leader that is gone, or without an answer. Drivers answer such a repetition
//! as they did the first time. What has to be known for that is written down before the call ([`begin`]): that a volume
//! may exist, and what the driver calls the node that it may be attached to.

use std::collections::{BTreeMap, BTreeSet};

use skep_objects::swarmkit::volume_publish_status::State;
use skep_objects::swarmkit::{Volume, VolumeInfo, VolumePublishStatus};
use skep_objects::volume_notes::{self, Note, missing_size};
use skep_store::{Tx, TxError};

use super::publishing::{DETACHED, is_detaching};

/// A call to the controller service of a volume's driver. Nodes are those of the swarm, by id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum VolumeCall {
    Create,
    Detach(String),
    Attach(String),
    Delete,
    Expand,
    /// Takes a snapshot of this name.
    Snapshot(String),
    DeleteSnapshot(String),
}

/// The result of a call that has succeeded.
#[derive(Debug, Clone, PartialEq)]
pub enum Answer {
    Created(VolumeInfo),
    Detached {
        node: String,
    },
    Attached {
        node: String,
        publish_context: BTreeMap<String, String>,
    },
    Deleted,
    Expanded {
        capacity_bytes: i64,
        needs_node_expansion: bool,
    },
    /// The driver has no call for it: the volume grows when a node expands it.
    ExpandsOnNode,
    /// The driver's id of a new snapshot.
    Snapshot {
        name: String,
        id: String,
    },
    DeletedSnapshot {
        name: String,
    },
}

/// The calls that are due, the most urgent first. A driver gets only one at a time for a volume.
pub fn due(volume: &Volume) -> Vec<VolumeCall> {
    if skep_lease::replica_set::is_replicated(volume) {
        return Vec::new();
    }
    // A volume that is to be deleted is created again if it may exist: that is the only way to learn its id.
    if volume.volume_info.is_none() {
        return vec![VolumeCall::Create];
    }
    let in_state = |state: State| {
        let entries = volume.publish_status.iter();
        let entries = entries.filter(move |entry| entry.state() == state);
        entries.map(|entry| entry.node_id.clone())
    };
    let mut calls: Vec<VolumeCall> = in_state(State::PendingUnpublish)
        .map(VolumeCall::Detach)
        .collect();
    if volume.pending_delete {
        if volume.publish_status.is_empty() {
            calls.push(VolumeCall::Delete);
        }
        return calls;
    }
    calls.extend(in_state(State::PendingPublish).map(VolumeCall::Attach));
    if missing_size(volume).is_some_and(|it| Some(it) != volume_notes::pending_size(volume)) {
        calls.push(VolumeCall::Expand);
    }
    let wanted: BTreeSet<&str> = volume_notes::wanted_snapshots(volume).collect();
    let known: BTreeMap<&str, &str> = volume_notes::snapshots(volume).collect();
    let is_taken = |name: &str| known.get(name).is_some_and(|id| !id.is_empty());
    let missing = wanted.iter().filter(|name| !is_taken(name));
    calls.extend(missing.map(|name| VolumeCall::Snapshot((*name).to_owned())));
    let unwanted = known.keys().filter(|name| !wanted.contains(*name));
    calls.extend(unwanted.map(|name| VolumeCall::DeleteSnapshot((*name).to_owned())));
    calls
}

/// Whether the volume can be deleted without calling its driver, which was never asked to create it.
pub fn was_never_asked_for(volume: &Volume) -> bool {
    volume.volume_info.is_none() && volume_notes::read(volume, Note::Creating).is_none()
}

/// Records what is needed to undo a call that is about to be made. `node_name` is the driver's name for the
/// node that gets the volume. Returns false if the call is no longer needed.
pub fn begin(
    tx: &mut Tx,
    id: &str,
    call: &VolumeCall,
    node_name: Option<&str>,
) -> Result<bool, TxError> {
    let Some(volume) = tx.volume(id).cloned() else {
        return Ok(false);
    };
    if !due(&volume).contains(call) {
        return Ok(false);
    }
    match call {
        VolumeCall::Create if volume.pending_delete && was_never_asked_for(&volume) => {
            tx.remove_volume(id)?;
            return Ok(false);
        }
        VolumeCall::Create => {
            tx.edit_volume(id, |volume| {
                volume_notes::write(volume, Note::Creating, Some("yes"));
            })?;
        }
        VolumeCall::Attach(node) => {
            // While the node's driver is unavailable, keep the name from an earlier call, which may have
            // attached the volume.
            if node_name.is_some() {
                tx.edit_volume(id, |volume| {
                    volume_notes::write(volume, Note::NodeName(node), node_name);
                })?;
            }
        }
        VolumeCall::Snapshot(name)
            if volume_notes::read(&volume, Note::Snapshot(name)).is_none() =>
        {
            tx.edit_volume(id, |volume| {
                volume_notes::write(volume, Note::Snapshot(name), Some(""));
            })?;
        }
        VolumeCall::Detach(_)
        | VolumeCall::Delete
        | VolumeCall::Expand
        | VolumeCall::Snapshot(_)
        | VolumeCall::DeleteSnapshot(_) => {}
    }
    Ok(true)
}

/// Records the result of a successful call. Changes nothing if the volume's state has advanced meanwhile.
pub fn record(tx: &mut Tx, id: &str, answer: Answer) -> Result<(), TxError> {
    if tx.volume(id).is_none() {
        return Ok(());
    }
    if answer == Answer::Deleted {
        return tx.remove_volume(id).map(drop);
    }
    let is_member = match &answer {
        Answer::Detached { node } => tx.node(node).is_some(),
        _ => false,
    };
    tx.edit_volume(id, |volume| {
        apply(volume, answer, is_member);
        volume_notes::write(volume, Note::Problem, None);
    })?;
    Ok(())
}

fn apply(volume: &mut Volume, answer: Answer, is_member: bool) {
    match answer {
        Answer::Created(info) => {
            if volume.volume_info.is_none() {
                volume.volume_info = Some(info);
                volume_notes::write(volume, Note::NoNodeExpansion, Some("yes"));
            }
            volume_notes::write(volume, Note::Creating, None);
        }
        Answer::Attached {
            node,
            publish_context,
        } => {
            if let Some(entry) = entry(volume, &node, State::PendingPublish) {
                entry.state = State::Published.into();
                entry.publish_context = publish_context;
                entry.message.clear();
            }
        }
        Answer::Detached { node } => {
            let Some(entry) = entry(volume, &node, State::PendingUnpublish) else {
                return;
            };
            if is_detaching(entry) && is_member {
                entry.state = State::PendingNodeUnpublish.into();
                entry.message = DETACHED.to_owned();
                entry.publish_context.clear();
                return;
            }
            volume.publish_status.retain(|entry| entry.node_id != node);
            volume_notes::write(volume, Note::NodeName(&node), None);
        }
        Answer::Expanded {
            capacity_bytes,
            needs_node_expansion,
        } => {
            if needs_node_expansion {
                request_node_expansion(volume, capacity_bytes);
            }
            if let Some(info) = &mut volume.volume_info {
                info.capacity_bytes = capacity_bytes;
            }
        }
        Answer::ExpandsOnNode => {
            if let Some(bytes) = missing_size(volume) {
                request_node_expansion(volume, bytes);
            }
        }
        Answer::Snapshot { name, id } => {
            volume_notes::write(volume, Note::Snapshot(&name), Some(&id));
        }
        Answer::DeletedSnapshot { name } => {
            volume_notes::write(volume, Note::Snapshot(&name), None);
        }
        Answer::Deleted => {}
    }
}

fn request_node_expansion(volume: &mut Volume, bytes: i64) {
    volume_notes::write(volume, Note::NoNodeExpansion, None);
    volume_notes::write(volume, Note::PendingSize, Some(&bytes.to_string()));
}

fn entry<'a>(
    volume: &'a mut Volume,
    node: &str,
    state: State,
) -> Option<&'a mut VolumePublishStatus> {
    let mut entries = volume.publish_status.iter_mut();
    entries.find(|entry| entry.node_id == node && entry.state() == state)
}

/// Records why a call failed. `is_final` means that the call had no effect at all.
pub fn record_failure(
    tx: &mut Tx,
    id: &str,
    call: &VolumeCall,
    problem: &str,
    is_final: bool,
) -> Result<(), TxError> {
    let Some(volume) = tx.volume(id).cloned() else {
        return Ok(());
    };
    let does_not_exist = *call == VolumeCall::Create && is_final;
    let no_snapshot = match call {
        VolumeCall::Snapshot(name) | VolumeCall::DeleteSnapshot(name) if is_final => {
            Some(Note::Snapshot(name)).filter(|note| volume_notes::read(&volume, *note) == Some(""))
        }
        _ => None,
    };
    if does_not_exist && volume.pending_delete {
        return tx.remove_volume(id).map(drop);
    }
    tx.edit_volume(id, |volume| {
        volume_notes::write(volume, Note::Problem, Some(problem));
        if does_not_exist {
            volume_notes::write(volume, Note::Creating, None);
        }
        if let Some(note) = no_snapshot {
            volume_notes::write(volume, note, None);
        }
    })?;
    Ok(())
}
