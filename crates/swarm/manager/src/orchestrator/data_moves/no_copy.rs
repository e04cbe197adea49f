//! `service move --no-copy`: the operator's way out of every wait for data.
//!
//! **Invariant.** It settles all claims of the slots, on whatever nodes they are, and those of the slots that share data
//! with them. One claim that it left behind would keep a task waiting.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use skep_objects::swarmkit::{Node, TaskState};
use skep_objects::volume_moves::Phase;
use skep_store::records::{NamedRecord as _, Record as _};
use skep_store::{StoreObject as _, Tx, TxError, View};

use super::group::{Group, lack_of_room};
use super::steps::claim_without_copy;
use crate::data_location::claim::Claim;
use crate::data_location::data_move::DataMove;
use crate::data_location::last_copy;
use crate::data_location::names::{Read, hostname};
use crate::data_location::search::{Found, find, new_claim};
use crate::data_location::slot::DataSlot;
use crate::orchestrator::service::{is_down, meets_constraints};

/// The inner error is the reason for a refusal, which has to undo the transaction.
pub fn settle(
    tx: &mut Tx,
    slots: &[DataSlot],
    target: &Arc<Node>,
) -> Result<Result<(), String>, TxError> {
    let now = tx.now().seconds;
    let is_choice = is_among_copies(tx, slots, &target.id)?;
    for slot in slots {
        claim_unlocated(tx, slot, &target.id)?;
        give_up_unmounted(tx, slot, &target.id)?;
    }
    let mut groups = groups_of(tx, slots)?;
    if groups.is_empty() {
        return Ok(Err(NO_DATA.to_owned()));
    }
    let mut begun = BTreeSet::new();
    for group in groups.values() {
        for slot in group.slots.values() {
            let Some(other) = DataMove::of(tx, slot, &group.from)? else {
                continue;
            };
            // A client repeats its request after an election.
            if other.to == target.id && other.skips_copy && other.phase != Phase::Failed {
                begun.insert(group.from.clone());
            } else if other.blocks_tasks() {
                return Ok(Err(FINISHING.to_owned()));
            } else {
                other.remove(tx)?;
            }
        }
    }
    if let Some(on_target) = groups.remove(&target.id) {
        for mut claim in on_target.claims {
            claim.accept(now);
            claim.put(tx)?;
        }
    }
    groups.retain(|node, _| !begun.contains(node));
    for group in groups.values() {
        if let Some(why) = refusal(tx, group, slots, target, is_choice) {
            return Ok(Err(why));
        }
        let moving = DataMove {
            is_requested: true,
            skips_copy: true,
            phase: Phase::Stopping,
            ..group.new_move(Ok(target.id.clone()), now)
        };
        moving.put(tx)?;
    }
    Ok(Ok(()))
}

pub const NO_DATA: &str = "it has no local data. A constraint moves its tasks";
pub const FINISHING: &str = "another move is about to finish";

/// Whether the node has some of the slots' data, or a rival copy. Then the operator chooses data, and not a place.
fn is_among_copies(view: &View, slots: &[DataSlot], node: &str) -> Read<bool> {
    for slot in slots {
        for (data, claim) in slot.claims(view)? {
            if data.is_data() && (claim.node == node || claim.rival.as_deref() == Some(node)) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// Takes the operator's choice for the volumes whose newest copy the managers have not found yet.
fn claim_unlocated(tx: &mut Tx, slot: &DataSlot, node: &str) -> Result<(), TxError> {
    for data in &slot.uses {
        if last_copy::applies(tx, slot, data)? {
            new_claim(tx, slot, &data.source, node, tx.now().seconds).put(tx)?;
        }
        // An update that has failed for missing data has had no task that would store this claim.
        let found = find(
            tx,
            slot,
            data,
            &|node| is_allowed(slot, node),
            tx.now().seconds,
        )?;
        if let Found::Existing(claim) = found
            && data.is_data()
            && claim.is_missing(tx)
        {
            claim.put(tx)?;
        }
    }
    Ok(())
}

/// Whether the node meets the slot's constraints.
pub(super) fn is_allowed(slot: &DataSlot, node: &Node) -> bool {
    let task = slot
        .service
        .spec
        .as_ref()
        .and_then(|spec| spec.task.as_ref());
    task.is_none_or(|task| meets_constraints(node, task))
}

/// A hook, or an update that was rolled back, waits for data that the service's own spec does not mount. Data that is within
/// reach stays as it is, for a later spec.
fn give_up_unmounted(tx: &mut Tx, slot: &DataSlot, node: &str) -> Result<(), TxError> {
    let is_unmounted = |claim: &Claim| {
        claim.service == slot.service.name()
            && claim.slot == slot.number
            && slot.use_of(&claim.source).is_none()
    };
    // An unreadable record of another slot must not block the way out.
    let unmounted = Claim::all(tx).flatten().filter(is_unmounted);
    let mut claims = Vec::from_iter(unmounted.filter_map(|claim| claim.effective(tx)));
    claims.retain(|claim| claim.is_missing(tx) || claim.rival.is_some());
    for old in claims {
        // It keeps `volume prune` from what a node that is down still has.
        let is_data = old.is_data;
        let claim = claim_without_copy(tx, old, node);
        Claim { is_data, ..claim }.put(tx)?;
    }
    Ok(())
}

/// By node, the slots that have claims there: these, and all that share data with them, directly or not.
fn groups_of(view: &View, slots: &[DataSlot]) -> Read<BTreeMap<String, Group>> {
    let key = |slot: &DataSlot| (slot.service.id.clone(), slot.number);
    let mut all = BTreeMap::from_iter(slots.iter().map(|slot| (key(slot), slot.clone())));
    loop {
        let mut nodes = BTreeSet::new();
        for slot in all.values() {
            nodes.extend(slot.claims(view)?.into_iter().map(|(_, claim)| claim.node));
        }
        let count = all.len();
        let mut groups = BTreeMap::new();
        for node in nodes {
            let group = Group::of(view, all.values().cloned().collect(), &node)?;
            all.extend(group.slots.clone());
            groups.insert(node, group);
        }
        if all.len() == count {
            return Ok(groups);
        }
    }
}

/// Why the target does not do for a group. Only two kinds of slots count: those for which the operator has chosen the
/// place, and those whose running task would stop. Any other waits already, and must not keep the rest waiting.
fn refusal(
    view: &View,
    group: &Group,
    requested: &[DataSlot],
    target: &Arc<Node>,
    is_choice: bool,
) -> Option<String> {
    if is_down(target) {
        return Some("it is down".to_owned());
    }
    let is_requested = |slot: &DataSlot| {
        let mut requested = requested.iter();
        requested.any(|own| own.service.id == slot.service.id && own.number == slot.number)
    };
    let would_stop = |slot: &DataSlot| {
        slot.tasks(view).any(|task| {
            task.node_id == *group.from
                && task.observed_state() == TaskState::Running
                && view.node(&group.from).is_some_and(|node| !is_down(node))
        })
    };
    // The operator gives up what is missing, and not the data on which another service runs.
    let is_waiting = |slot: &DataSlot| {
        let claims = slot.claims(view).unwrap_or_default();
        claims.iter().any(|(_, claim)| claim.is_missing(view))
    };
    let mut others = group.slots.values().filter(|slot| !is_requested(slot));
    if requested.iter().any(is_waiting)
        && let Some(other) =
            others.find(|slot| slot.has_data() && would_stop(slot) && !is_waiting(slot))
    {
        let (name, node) = (other.name(), hostname(view, &group.from));
        return Some(format!(
            "{name} runs on {node} with data that they share, and would lose it. Name {node}"
        ));
    }
    let mut needing_room = Vec::from_iter(group.slots.values());
    needing_room.retain(|slot| would_stop(slot) || is_requested(slot) && !is_choice);
    if !needing_room.is_empty()
        && let Some(why) = lack_of_room(view, needing_room, target)
    {
        return Some(why);
    }
    group.unfinished_move(view, target)
}
