//! Where a task has to run because of its local data.

use std::sync::Arc;
use std::time::Duration;

use prost_types::Timestamp;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{Node, Task, node_status::State};
use skep_objects::timestamp::unix_nanos;
use skep_store::records::NamedRecord as _;
use skep_store::{StoreObject as _, Tx, TxError, View};

use super::claim::Claim;
use super::data_move::DataMove;
use super::doubt::{choice, compare_copies, is_in_doubt};
use super::last_copy::{self, LastCopy};
use super::lost_node::Replacement;
use super::mounts::DataUse;
use super::names::{Read, describe, is_group};
use super::reports::{time_after, updated_at, wait_for_reports};
use super::search::{Found, find};
use super::slot::{DataSlot, lost_after, own_lost_after};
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
                if data.is_data() && claim.rival.is_none() && is_in_doubt(tx, slot, &claim) {
                    compare_copies(tx, &mut claim)?;
                    claim.put(tx)?;
                }
                if let Some(rival) = claim
                    .rival
                    .as_ref()
                    .filter(|rival| tx.node(rival).is_some())
                {
                    return Ok(Decision::Wait(
                        choice(tx, slot, &claim, rival),
                        Duration::MAX,
                    ));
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
    let first = claims.iter().min_by_key(|(is_new, data, claim)| {
        let has_no_files = is_group(&data.source);
        (
            !data.is_data(),
            has_no_files,
            claim.vanished.is_none() && !Replacement::exists_for(tx, &claim.node),
            *is_new,
        )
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

/// How much longer a task waits for data that has vanished, or whose node is down or was removed.
fn time_left(
    view: &View,
    slot: &DataSlot,
    (data, claim): (&DataUse, &Claim),
    is_moving: bool,
    now: Moment,
) -> Read<Duration> {
    if is_group(&data.source) {
        return Ok(Duration::ZERO);
    }
    if data.is_data() && Replacement::exists_for(view, &claim.node) {
        return Ok(Duration::MAX);
    }
    let is_moving = is_moving && data.is_data();
    let mut limit = if is_moving {
        own_lost_after(&slot.service).unwrap_or(Duration::MAX)
    } else {
        lost_after(view, &slot.service, data.is_data())
    };
    for (sharer, other) in sharers(view, data)? {
        if other.node == claim.node {
            limit = limit.max(lost_after(view, &sharer.service, true));
        }
    }
    let is_drained = |node: &Node| {
        let spec = node.spec.as_ref();
        spec.is_some_and(|spec| spec.availability() == Availability::Drain)
    };
    let stamp = |seconds| Timestamp { seconds, nanos: 0 };
    let since = match (claim.vanished, view.node(&claim.node)) {
        (Some(vanished), Some(_)) => Some(stamp(vanished)),
        // Draining a node that is down gives its data up.
        (None, Some(node)) if is_drained(node) && !is_moving => None,
        (None, Some(node)) => updated_at(node),
        (_, None) => claim.restored.map(stamp),
    };
    let waited = since.map_or(Duration::MAX, |since| now.since(&since));
    Ok(time_after(limit, waited))
}

/// The slots that have to run on one node because of this source.
pub fn sharers(view: &View, data: &DataUse) -> Read<Vec<(DataSlot, Claim)>> {
    if !data.is_shared {
        return Ok(Vec::new());
    }
    let claims = Claim::on(view, &data.source)?.into_iter();
    Ok(claims
        .filter_map(|claim| Some((DataSlot::of_claim(view, &claim)?, claim)))
        .collect())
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
    let host = &claim.hostname;
    let is_volume = !data.is_host_path;
    let data = describe(&data.source);
    let cause = match (view.node(&claim.node), claim.vanished) {
        (None, _) => format!("{host}, which has {data} and was removed"),
        (Some(_), Some(_)) => format!("{data}, which has vanished from {host}"),
        (Some(_), None) => format!("{host}, which has {data} and is down"),
    };
    let is_down = claim.vanished.is_none() && view.node(&claim.node).is_some();
    let recovery = if is_down {
        format!("If the server is lost: skep node replace {host} ssh://HOST. ")
    } else if Replacement::exists_for(view, &claim.node) {
        format!("To restore what has a backup, repeat: skep node replace {host} ssh://HOST. ")
    } else if is_volume {
        format!("If it has a backup: skep volume restore {}. ", claim.source)
    } else {
        String::new()
    };
    let why = format!("waiting for {cause}. {recovery}{}", way_out(slot));
    Ok(Decision::Wait(why, wait))
}

/// How an operator ends the wait for a slot's data.
#[must_use]
pub fn way_out(slot: &DataSlot) -> String {
    let name = slot.name();
    format!("To start without that data: skep service move --no-copy {name} NODE")
}
