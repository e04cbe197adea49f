//! After a restore of the swarm, a claim may name a node that the slot has left since, without taking its data along.

use std::time::Duration;

use skep_objects::local_data::storage::Storage;
use skep_objects::swarmkit::{Task, TaskState, node_status::State};
use skep_objects::volume_moves::Content;
use skep_store::{Tx, View};

use super::claim::Claim;
use super::inventory::Inventory;
use super::mounts::DataUse;
use super::names::{Read, argument_for, describe, hostname};
use super::search::{copies, is_namesake};
use super::slot::{DataSlot, wait_for_data};
use crate::volumes::replicated::state;

/// A node reports at once that a task of the backup no longer runs. One that ends later than this did run there.
const CORRECTION_SECONDS: i64 = 60;

/// Whether the claim is from before a restore, and no task has confirmed it since.
#[must_use]
pub fn is_in_doubt(view: &View, slot: &DataSlot, claim: &Claim) -> bool {
    let Some(doubted) = claim.doubted else {
        return false;
    };
    let node_changed = view
        .node(&claim.node)
        .and_then(|node| node.meta.as_ref()?.updated_at);
    let heard_since = doubted.max(node_changed.unwrap_or_default().seconds);
    let has_run_since = |task: &Task| {
        let ended = task.status.as_ref().and_then(|status| status.applied_at);
        task.observed_state() == TaskState::Running
            || ended.is_some_and(|ended| ended.seconds > heard_since + CORRECTION_SECONDS)
    };
    !slot
        .tasks(view)
        .any(|task| task.node_id == *claim.node && has_run_since(task))
}

/// Whether a doubted claim's task has kept running since the restore. The doubt can end then, or it would return at the task's next start.
#[must_use]
pub fn is_confirmed(tx: &Tx, claim: &Claim) -> bool {
    let now = tx.now().seconds;
    let is_settled = claim
        .doubted
        .is_some_and(|at| now > at + CORRECTION_SECONDS);
    let Some(slot) = is_settled.then(|| DataSlot::of_claim(tx, claim)).flatten() else {
        return false;
    };
    let has_reported = tx.node(&claim.node).is_some_and(|node| {
        state(node) == State::Ready && Inventory::is_due(tx, node).is_ok_and(|is_due| !is_due)
    });
    has_reported && !is_in_doubt(tx, &slot, claim)
}

/// Why the slot's task waits until it is known which copy is its data. A claim that is in doubt is compared with the nodes first.
pub(super) fn open_question(
    view: &View,
    slot: &DataSlot,
    data: &DataUse,
    claim: &mut Claim,
) -> Read<Option<String>> {
    let is_doubted = data.is_data() && is_in_doubt(view, slot, claim);
    if is_doubted && claim.rival.is_none() {
        compare_copies(view, claim)?;
    }
    if let Some(rival) = claim.rival.as_ref().filter(|id| view.node(id).is_some()) {
        return Ok(Some(choice(view, slot, claim, rival)));
    }
    let waits = wait_for_data(&slot.service) == Duration::MAX;
    if !is_doubted || !waits || claim.is_missing(view) {
        return Ok(None);
    }
    let mut unasked = claim.unasked.iter().filter_map(|id| view.node(id));
    let down = unasked.find(|node| state(node) == State::Down && node.runs_skep());
    Ok(down.map(|node| {
        let (name, own) = (slot.name(), argument_for(view, &claim.node));
        format!(
            "waiting for {}, which is down and may have a newer {} than the managers' restored state. \
             Remove that node, or keep the copy on {own}: skep service move --no-copy {name} {own}",
            hostname(view, &node.id),
            describe(&claim.source),
        )
    }))
}

/// Notes in the claim which node has a rival copy, and which nodes cannot say.
fn compare_copies(view: &View, claim: &mut Claim) -> Read<()> {
    let copies = copies(view, &claim.source)?;
    let Some(own) = copies.get(&claim.node) else {
        return Ok(());
    };
    let mut rivals = Vec::new();
    for (node, content) in &copies {
        // Shared storage looks the same on all nodes.
        if content != own && is_rival(view, claim, node, content)? {
            rivals.push((content.modified, node));
        }
    }
    claim.rival = rivals.into_iter().max().map(|(_, node)| node.clone());
    let down = view
        .nodes()
        .filter(|node| state(node) == State::Down && node.id != claim.node);
    claim.unasked = down.map(|node| node.id.clone()).collect();
    Ok(())
}

/// Whether the slot may have written to what another node has, since it got the claim's node.
pub fn is_rival(view: &View, claim: &Claim, node: &str, content: &Content) -> Read<bool> {
    let is_on_disk = content.storage() == Storage::Volume;
    Ok(is_on_disk
        && !content.is_empty
        && content.modified > claim.since
        && !is_namesake(view, claim, node)?)
}

/// Why the slot's task waits, and how to end that.
fn choice(view: &View, slot: &DataSlot, claim: &Claim, rival: &str) -> String {
    let name = slot.name();
    let is_up = |node: &str| view.node(node).is_some_and(|own| state(own) != State::Down);
    let option = |node: &str, copy: &str| {
        if is_up(node) {
            let node = argument_for(view, node);
            format!("`skep service move --no-copy {name} {node}` uses {copy}")
        } else {
            format!("{copy} is out of reach")
        }
    };
    let last_resort = if !is_up(rival) && !is_up(&claim.node) {
        format!(". `skep service move --no-copy {name} NODE` starts without both")
    } else {
        String::new()
    };
    format!(
        "{} was on {} in the managers' restored state, but {} has one that has changed since: {}, and {}{last_resort}",
        describe(&claim.source),
        claim.host(view),
        hostname(view, rival),
        option(rival, "the changed one"),
        option(&claim.node, "the first"),
    )
}
