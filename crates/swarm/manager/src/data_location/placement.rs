//! Where a task has to run because of its local data.

use std::sync::Arc;
use std::time::Duration;

use skep_objects::swarmkit::{Node, Task, node_status::State};
use skep_objects::timestamp::unix_nanos;
use skep_store::records::NamedRecord as _;
use skep_store::{StoreObject as _, Tx, TxError, View};

use super::claim::Claim;
use super::data_move::DataMove;
use super::doubt::open_question;
use super::last_copy::{self, LastCopy};
use super::mounts::DataUse;
use super::names::{Read, is_group};
use super::reports::wait_for_reports;
use super::search::{Found, find};
use super::slot::DataSlot;
use super::waiting::{reason, sharers, time_left};
use crate::clock::Moment;
use crate::volumes::replicated::state;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    Anywhere,
    /// The slot has no claim yet. This node, if the task can run there and none has been rejected there.
    Try(String),
    /// This node, if the task can run there.
    Prefer(String),
    /// Another node than this one, if there is any.
    Avoid(String),
    Require(Required),
    /// Until a node or a record changes, or at most for this time.
    Wait(String, Duration),
}

/// The only node on which a task can run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Required {
    pub node: String,
    pub source: String,
    /// The status of a move off the node.
    pub moving: Option<String>,
    /// Until that move ends, the task may run there despite a drain or its constraints.
    pub is_kept: bool,
}

/// Also stores the claims on data that it finds. `is_allowed` says whether a node meets the task's constraints.
pub fn decide(
    tx: &mut Tx,
    slot: &DataSlot,
    task: &Task,
    is_allowed: &dyn Fn(&Node) -> bool,
    now: Moment,
) -> Result<Decision, TxError> {
    if let Some((why, time)) = wait_for_reports(tx, slot, task, now)? {
        return Ok(Decision::Wait(why, time));
    }
    let (mut claims, mut hint) = (Vec::new(), None);
    for data in &slot.uses {
        if last_copy::applies(tx, slot, data)? {
            match last_copy::find(tx, slot, data, is_allowed, tx.now().seconds)? {
                Some(LastCopy::Found(claim)) => claim.put(tx)?,
                Some(LastCopy::Unknown(why)) => return Ok(Decision::Wait(why, Duration::MAX)),
                None => {}
            }
        }
        match find(tx, slot, data, is_allowed, tx.now().seconds)? {
            Found::Own(mut claim) => {
                let stored = claim.clone();
                let question = open_question(tx, slot, data, &mut claim)?;
                if claim != stored {
                    claim.put(tx)?;
                }
                if let Some(why) = question {
                    return Ok(Decision::Wait(why, Duration::MAX));
                }
                claims.push((false, data, claim));
            }
            Found::Existing(claim) => {
                claim.put(tx)?;
                claims.push((true, data, claim));
            }
            Found::Hint(node) => hint = hint.or(Some(node)),
            Found::Nothing => {}
        }
    }
    // The task waits while any of its data has to be waited for, and then goes where the rest of it is.
    for (_, data, claim) in claims.iter().filter(|(_, data, _)| data.is_data()) {
        if let wait @ Decision::Wait(..) = by_claim(tx, slot, task, (data, claim), now)? {
            return Ok(wait);
        }
    }
    let first = claims.iter().min_by_key(|(is_new, data, claim)| {
        let has_no_files = is_group(&data.source);
        let is_lost = data.is_data() && claim.is_missing(tx);
        (!data.is_data(), has_no_files, is_lost, *is_new)
    });
    let Some((_, data, claim)) = first else {
        return Ok(hint.map_or(Decision::Anywhere, Decision::Try));
    };
    Ok(by_claim(tx, slot, task, (data, claim), now)?)
}

fn by_claim(
    view: &View,
    slot: &DataSlot,
    task: &Task,
    (data, claim): (&DataUse, &Claim),
    now: Moment,
) -> Read<Decision> {
    let is_one_off = task.service_id != slot.service.id;
    let moving = DataMove::of(view, slot, &claim.node)?;
    if let Some(moving) = moving.as_ref().filter(|moving| moving.blocks_tasks()) {
        return Ok(Decision::Wait(moving.status(view), Duration::MAX));
    }
    let is_kept = moving.as_ref().is_some_and(|moving| !moving.stops_tasks);
    let node = view.node(&claim.node).filter(|_| claim.vanished.is_none());
    match node.map(|node| state(node)) {
        Some(State::Ready) if data.is_data() || is_one_off || is_kept => {
            Ok(Decision::Require(Required {
                node: claim.node.clone(),
                source: claim.source.clone(),
                moving: moving.map(|moving| moving.status(view)),
                is_kept,
            }))
        }
        Some(State::Ready) => by_preference(view, slot, task, data, claim),
        // It will be ready or down in a moment.
        Some(State::Unknown | State::Disconnected) => {
            Ok(Decision::Wait(String::new(), Duration::MAX))
        }
        Some(State::Down) | None => {
            let wait = if is_one_off && data.is_created {
                Duration::MAX
            } else {
                time_left(view, slot, (data, claim), moving.is_some(), now)?
            };
            without_data(view, slot, (data, claim), wait)
        }
    }
}

/// For a slot whose mounts are all preferred, and whose node is ready.
fn by_preference(
    view: &View,
    slot: &DataSlot,
    task: &Task,
    data: &DataUse,
    claim: &Claim,
) -> Read<Decision> {
    if claim.has_failed_too_often(task) {
        return Ok(Decision::Avoid(claim.node.clone()));
    }
    // If the other nodes reject the task, it has to run beside its sibling.
    let was_turned_back =
        || last_placed(slot.tasks(view)).is_some_and(|last| last.node_id != *claim.node);
    if slot.has_sibling_on(view, &claim.node) && !was_turned_back() {
        return Ok(Decision::Anywhere);
    }
    let node = node_of_writer(view, slot, data, claim)?;
    Ok(node.map_or_else(|| Decision::Prefer(claim.node.clone()), Decision::Try))
}

/// Where a reader that has had to leave its writer finds the data again.
fn node_of_writer(
    view: &View,
    slot: &DataSlot,
    data: &DataUse,
    own: &Claim,
) -> Read<Option<String>> {
    if data.is_written || slot.number > 1 {
        return Ok(None);
    }
    let mut writers = Claim::on(view, &data.source)?;
    writers.retain(|claim| claim.is_data && DataSlot::of_claim(view, claim).is_some());
    if writers.iter().any(|claim| claim.node == own.node) {
        return Ok(None);
    }
    Ok(writers.pop().map(|claim| claim.node))
}

/// The task that was created last among those that got a node.
pub fn last_placed<'a>(tasks: impl Iterator<Item = &'a Arc<Task>>) -> Option<&'a Arc<Task>> {
    let placed = tasks.filter(|task| !task.node_id.is_empty());
    placed.max_by_key(|task| task.created_at().as_ref().map(unix_nanos))
}

fn without_data(
    view: &View,
    slot: &DataSlot,
    (data, claim): (&DataUse, &Claim),
    wait: Duration,
) -> Read<Decision> {
    if wait.is_zero() {
        let mut nodes = sharers(view, data)?
            .into_iter()
            .map(|(_, other)| other.node);
        let moved_on = nodes.rfind(|node| *node != claim.node);
        return Ok(moved_on.map_or(Decision::Anywhere, Decision::Try));
    }
    Ok(Decision::Wait(reason(view, slot, (data, claim)), wait))
}
