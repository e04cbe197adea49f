//! Stores in a slot's claims where its tasks run, and how they end.

use skep_lease::replica_set::mounts;
use skep_objects::ids::new_id;
use skep_objects::local_data::storage::Storage;
use skep_objects::swarmkit::{Task, TaskState};
use skep_store::records::NamedRecord as _;
use skep_store::{StoreObject as _, Tx, TxError, View};

use super::claim::{Claim, FailedStarts, Tentative, has_never_run};
use super::inventory::{Inventory, NodeVolume, PathSearch};
use super::last_copy;
use super::left_behind::dropped_by;
use super::mounts::DataUse;
use super::names::{Read, is_group, is_path};
use super::search::{first_claim, new_claim, valid};
use super::slot::DataSlot;
use crate::transitions::is_live;

/// Records the node that a task was assigned to, and the data that it does not get there.
pub fn note_assignment(tx: &mut Tx, slot: &DataSlot, task: &Task) -> Result<(), TxError> {
    let mut uses = slot.uses.iter();
    uses.try_for_each(|data| note(tx, slot, data, task))
}

fn note(tx: &mut Tx, slot: &DataSlot, data: &DataUse, task: &Task) -> Result<(), TxError> {
    let node = task.node_id.as_str();
    let is_watched = data.is_host_path && tx.node(node).is_some_and(|it| !it.lacks_write_watches());
    let stored = stored_claim(tx, slot, data)?;
    let mut previous = valid(tx, slot.claim(tx, &data.source)?)?;
    let failed = stored.filter(|stored| Some(stored) != previous.as_ref());
    let mut tried = failed
        .and_then(|claim| claim.tentative)
        .unwrap_or_default()
        .tried;
    if let Some(previous) = &mut previous {
        previous.tentative = None;
        previous.doubted = None;
        previous.is_data |= slot.keeps_as_data(data);
        previous.is_watched |= is_watched && previous.node == node;
    }
    let mut claim = match &previous {
        Some(previous) if previous.node == node && previous.vanished.is_none() => {
            return previous.put(tx);
        }
        // A one-off task does not take its service along.
        Some(_) if task.service_id != slot.service.id => return Ok(()),
        Some(previous) => {
            ask_whether_empty(tx, slot, data, node)?;
            claim_without_copy(tx, slot, data, previous, task)
        }
        None => claim_at_first_start(tx, slot, data, task)?,
    };
    let is_after_failures = previous
        .as_ref()
        .is_some_and(|claim| claim.has_failed_too_often(task));
    if let Some(previous) = &mut previous {
        // If the slot has to return, it gets as many starts again.
        previous.failed_starts = FailedStarts::default();
    }
    tried.insert(node.to_owned());
    claim.is_watched = is_watched;
    claim.tentative = Some(Tentative {
        task: task.id.clone(),
        has_failed: false,
        previous: previous.map(Box::new),
        tried,
        is_after_failures,
    });
    claim.put(tx)
}

fn claim_at_first_start(tx: &Tx, slot: &DataSlot, data: &DataUse, task: &Task) -> Read<Claim> {
    let mut claim = first_claim(tx, slot, data, &task.node_id, tx.now().seconds)?;
    claim.is_data = slot.keeps_as_data(data);
    let is_empty_volume = claim.began_empty && data.is_created && !is_group(&data.source);
    if is_empty_volume && task.service_id == slot.service.id {
        claim.replaces = dropped_by(tx, slot, task)?;
    }
    Ok(claim)
}

/// A preferred directory is taken to be shared storage. If the new node finds it empty, it is not, and that is reported.
fn ask_whether_empty(
    tx: &mut Tx,
    slot: &DataSlot,
    data: &DataUse,
    node: &str,
) -> Result<(), TxError> {
    let is_only_writer = data.is_written && slot.name() == slot.service.name();
    if data.is_data() || !is_path(&data.source) || !is_only_writer {
        return Ok(());
    }
    let mut search = PathSearch::of(tx, &data.source)?.unwrap_or_else(|| PathSearch {
        path: data.source.clone(),
        // Too old for the scheduler, which needs the answers of all nodes.
        begun: tx.now().seconds - PathSearch::VALID_SECONDS - 1,
        ..PathSearch::default()
    });
    // A node answers each id once.
    search.id = new_id();
    search.pending.insert(node.to_owned());
    search.put(tx)
}

/// The claim of a slot whose task gets none of the files that `previous` is about.
fn claim_without_copy(
    tx: &Tx,
    slot: &DataSlot,
    data: &DataUse,
    previous: &Claim,
    task: &Task,
) -> Claim {
    let mut claim = previous.clone().at(tx, &task.node_id, tx.now().seconds);
    // The volume may be on a node that is down.
    claim.began_empty |= previous.vanished.is_some();
    // With more replicas than nodes, a volume belongs to none of them.
    let is_common =
        slot.has_sibling_on(tx, &previous.node) && slot.has_sibling_on(tx, &task.node_id);
    // A node that lacks a directory rejects the task. One that lacks a linked volume creates an ordinary one.
    let is_linked_there =
        NodeVolume::storage_on(tx, &data.source, &task.node_id) == Some(Storage::HostPath);
    let may_be_shared = is_path(&data.source) || data.is_host_path && is_linked_there;
    let is_own_volume = data.is_written && !may_be_shared && !is_common;
    let has_data = data.is_data() && !is_group(&data.source);
    if has_data || is_own_volume || previous.has_failed_too_often(task) {
        claim
            .left_on
            .insert(previous.node.clone(), previous.hostname.clone());
    }
    claim
}

/// Records the end of a task. `was_early` says that it came before or soon after its start.
pub fn note_end(tx: &mut Tx, slot: &DataSlot, task: &Task, was_early: bool) -> Result<(), TxError> {
    for data in &slot.uses {
        let Some(mut claim) = stored_claim(tx, slot, data)? else {
            continue;
        };
        if let Some(tentative) = claim
            .tentative
            .as_mut()
            .filter(|tentative| tentative.task == task.id)
        {
            tentative.has_failed |= has_never_run(task) || was_early && tentative.is_after_failures;
        }
        if !data.is_data() && task.node_id == *claim.node && task.service_id == slot.service.id {
            if !was_early {
                claim.failed_starts = FailedStarts::default();
            } else if matches!(
                task.observed_state(),
                TaskState::Failed | TaskState::Rejected
            ) {
                claim.note_failed_start(task);
            }
        }
        claim.put(tx)?;
    }
    Ok(())
}

/// Marks the claims on what is the slot's data now, so that it stays data.
pub fn note_kinds(tx: &mut Tx, slot: &DataSlot) -> Result<(), TxError> {
    for data in slot.uses.iter().filter(|data| slot.keeps_as_data(data)) {
        if let Some(mut claim) = stored_claim(tx, slot, data)?.filter(|claim| !claim.is_data) {
            claim.is_data = true;
            claim.put(tx)?;
        }
    }
    Ok(())
}

/// Like [`note_assignment`], for a task that has its node from an older leader, or from before its data counted as local.
pub fn learn(tx: &mut Tx, slot: &DataSlot, task: &Task) -> Result<(), TxError> {
    let node = task.node_id.as_str();
    let has_ended = !is_live(task) || task.has_stopped();
    for data in &slot.uses {
        let stored = stored_claim(tx, slot, data)?;
        let is_known = stored
            .as_ref()
            .is_some_and(|claim| claim.node == node || has_ended);
        if is_known || is_absent(tx, data, task)? {
            continue;
        }
        if has_ended && last_copy::applies(tx, slot, data)? {
            continue;
        }
        match stored {
            Some(_) => note(tx, slot, data, task)?,
            None => new_claim(tx, slot, &data.source, node, tx.now().seconds).put(tx)?,
        }
    }
    Ok(())
}

/// Whether the task is no evidence that its node has the source.
fn is_absent(view: &View, data: &DataUse, task: &Task) -> Read<bool> {
    if is_path(&data.source) {
        let mut mounts = mounts(task.spec.as_deref()).iter();
        return Ok(data.is_shared && mounts.all(|mount| Storage::of_mount(mount).1 != data.source));
    }
    if is_group(&data.source) {
        return Ok(false);
    }
    let has_reported = Inventory::of(view, &task.node_id)?.is_some();
    Ok(has_reported && !NodeVolume::is_on(view, &data.source, &task.node_id))
}

fn stored_claim(view: &View, slot: &DataSlot, data: &DataUse) -> Read<Option<Claim>> {
    Claim::stored(view, &data.source, slot.service.name(), slot.number)
}
