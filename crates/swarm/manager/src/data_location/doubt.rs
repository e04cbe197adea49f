//! After a restore of the swarm, a claim may name a node that the slot has left since, without taking its data along.

use skep_objects::swarmkit::{Task, TaskState};
use skep_store::View;

use super::claim::Claim;
use super::names::{Read, argument_for, describe, hostname};
use super::search::{copies, is_namesake};
use super::slot::DataSlot;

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

/// The node whose copy has changed last, if that is not the claim's own.
pub(super) fn find_rival(view: &View, claim: &Claim) -> Read<Option<String>> {
    let copies = copies(view, &claim.source)?;
    let Some(own) = copies.get(&claim.node) else {
        return Ok(None);
    };
    let mut newest = (own.modified.max(claim.since), None);
    for (node, content) in &copies {
        if content.modified > newest.0 && !content.is_empty && !is_namesake(view, claim, node)? {
            newest = (content.modified, Some(node.clone()));
        }
    }
    Ok(newest.1)
}

/// Why the slot's task waits, and how to end that.
pub(super) fn choice(view: &View, slot: &DataSlot, claim: &Claim, rival: &str) -> String {
    let name = slot.name();
    let command = |node| {
        format!(
            "`skep service move --no-copy {name} {}`",
            argument_for(view, node)
        )
    };
    format!(
        "{} was on {} in the managers' restored state, but {} has a newer one. {} uses that, and {} the older",
        describe(&claim.source),
        claim.hostname,
        hostname(view, rival),
        command(rival),
        command(&claim.node)
    )
}
