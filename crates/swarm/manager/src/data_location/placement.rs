//! Where a task has to run because of its local data.

use std::time::Duration;

use skep_objects::capabilities::Capability;
use skep_objects::ids::new_id;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{Node, Task, node_status::State};
use skep_store::records::NamedRecord as _;
use skep_store::{Tx, TxError, View};

use super::claim::Claim;
use super::data_move::DataMove;
use super::inventory::{Inventory, PathSearch};
use super::names::{Read, describe, is_path};
use super::search::{Found, find};
use super::slot::{DataSlot, DataUse, lost_after};
use crate::clock::Moment;
use crate::volumes::replicated::state;

/// How long a new task waits for nodes to say what they have. Data that they report later becomes a problem.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    Anywhere,
    /// This node, if the task can run there.
    Prefer(String),
    Require(Required),
    /// Until a node or a record changes, or at most for this time.
    Wait(String, Duration),
}

/// The only node on which a task can run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Required {
    pub node: String,
    pub source: String,
    /// The status of a move off the node. Until that ends, the task may run there despite a drain or its constraints.
    pub moving: Option<String>,
}

/// Also stores the claims on data that it finds. `is_allowed` says whether a node meets the task's constraints.
pub fn decide(
    tx: &mut Tx,
    slot: &DataSlot,
    task: &Task,
    is_allowed: &dyn Fn(&Node) -> bool,
    now: Moment,
) -> Result<Decision, TxError> {
    let created = task.meta.as_ref().and_then(|it| it.created_at);
    let age = now.since(&created.unwrap_or_default());
    let mut is_incomplete = false;
    for data in &slot.uses {
        is_incomplete |= awaits_reports(tx, slot, data)?;
    }
    if is_incomplete && age < REPORT_TIMEOUT {
        return Ok(Decision::Wait(String::new(), REPORT_TIMEOUT - age));
    }
    let (mut claims, mut hint) = (Vec::new(), None);
    for data in &slot.uses {
        match find(tx, slot, data, is_allowed, tx.now().seconds)? {
            Found::Own(claim) => claims.push((false, data, claim)),
            Found::Existing(claim) => {
                claim.put(tx)?;
                claims.push((true, data, claim));
            }
            Found::Hint(node) => hint = hint.or(Some(node)),
            Found::Nothing => {}
        }
    }
    let first = claims
        .iter()
        .min_by_key(|(is_new, data, _)| (!data.is_required, *is_new));
    let Some((_, data, claim)) = first else {
        return Ok(hint.map_or(Decision::Anywhere, Decision::Prefer));
    };
    let is_one_off = task.service_id != slot.service.id;
    let node = tx.node(&claim.node);
    let moving = DataMove::of(tx, slot, &claim.node)?;
    if let Some(moving) = moving.as_ref().filter(|it| it.blocks_tasks()) {
        return Ok(Decision::Wait(moving.status(tx), Duration::MAX));
    }
    Ok(match node.map(|it| state(it)) {
        Some(State::Ready) if data.is_required || is_one_off || moving.is_some() => {
            Decision::Require(Required {
                node: claim.node.clone(),
                source: claim.source.clone(),
                moving: moving.map(|it| it.status(tx)),
            })
        }
        Some(State::Ready) => Decision::Prefer(claim.node.clone()),
        // It will be ready or down in a moment.
        Some(State::Unknown | State::Disconnected) => Decision::Wait(String::new(), Duration::MAX),
        Some(State::Down) | None => {
            let must_wait = moving.is_some() || is_one_off && data.is_created;
            without_node(tx, slot, data, claim, must_wait, now)?
        }
    })
}

/// Whether a node that may have the data has yet to say so. Begins the search for a path.
fn awaits_reports(tx: &mut Tx, slot: &DataSlot, data: &DataUse) -> Result<bool, TxError> {
    let is_up = |node: &&std::sync::Arc<Node>| state(node) != State::Down;
    let claim = slot.claim(tx, &data.source)?;
    let own = claim.and_then(|it| tx.node(&it.node).filter(is_up).cloned());
    if !is_path(&data.source) {
        let all = tx.nodes().take_while(|_| own.is_none() && data.is_required);
        for node in own.iter().chain(all.filter(is_up)) {
            if Inventory::is_due(tx, node)? {
                return Ok(true);
            }
        }
        return Ok(false);
    }
    let is_replacement = own.is_some() && slot.tasks(tx).any(|it| !it.node_id.is_empty());
    if !data.is_created || is_replacement {
        return Ok(false);
    }
    let now = tx.now().seconds;
    let stored = PathSearch::of(tx, &data.source)?;
    // The directory may have been moved between two deployments.
    let deployed = slot.service.meta.as_ref().and_then(|it| it.created_at);
    let oldest =
        (now - PathSearch::VALID_SECONDS).max(deployed.unwrap_or_default().seconds.min(now));
    let search = stored
        .filter(|it| it.begun >= oldest)
        .unwrap_or_else(|| PathSearch {
            id: new_id(),
            path: data.source.clone(),
            begun: now,
            pending: tx
                .nodes()
                .filter(|it| it.supports(Capability::LocalData))
                .map(|it| it.id.clone())
                .collect(),
            answers: Default::default(),
        });
    search.put(tx)?;
    Ok(search
        .pending
        .iter()
        .any(|it| tx.node(it).filter(is_up).is_some()))
}

/// The data's node is down or was removed.
fn without_node(
    view: &View,
    slot: &DataSlot,
    data: &DataUse,
    claim: &Claim,
    must_wait: bool,
    now: Moment,
) -> Read<Decision> {
    let mut limit = lost_after(view, &slot.service, data.is_created);
    let sharers = data.is_shared.then(|| Claim::on(view, &data.source));
    let mut moved_on = None;
    for other in sharers.transpose()?.into_iter().flatten() {
        match DataSlot::of_claim(view, &other) {
            Some(user) if other.node == claim.node => {
                limit = limit.max(lost_after(view, &user.service, true))
            }
            Some(_) => moved_on = Some(other.node),
            None => {}
        }
    }
    let node = view.node(&claim.node);
    let is_drained = |it: &Node| {
        it.spec
            .as_ref()
            .is_some_and(|it| it.availability() == Availability::Drain)
    };
    let since = match node {
        Some(node) if is_drained(node) => None,
        Some(node) => node.meta.as_ref().and_then(|it| it.updated_at),
        None => claim
            .restored
            .map(|seconds| prost_types::Timestamp { seconds, nanos: 0 }),
    };
    let left = match must_wait || limit == Duration::MAX {
        true => Duration::MAX,
        false => since.map_or(Duration::ZERO, |it| limit.saturating_sub(now.since(&it))),
    };
    if left.is_zero() {
        return Ok(moved_on.map_or(Decision::Anywhere, Decision::Prefer));
    }
    let (host, data, name) = (&claim.hostname, describe(&data.source), slot.name());
    let state = if node.is_some() {
        "is down"
    } else {
        "was removed"
    };
    let why = format!(
        "waiting for {host}, which has {data} and {state}. To start without that data: skep service move --no-copy {name} NODE"
    );
    Ok(Decision::Wait(why, left))
}
