//! Takes a move from one phase to the next.
//!
//! The commit is the only step that changes which copy is valid, and no task runs on either node between the stop and
//! the commit. So any failure before it lets the tasks start again on the source.

use std::sync::Arc;

use skep_objects::swarmkit::{Task, TaskState};
use skep_objects::volume_moves::{Phase, Progress};
use skep_store::records::NamedRecord as _;
use skep_store::{Tx, TxError, View};
use skep_template::task::service_name;
use tracing::{info, warn};

use super::group::Group;
use crate::data_location::claim::Claim;
use crate::data_location::data_move::DataMove;
use crate::data_location::inventory::NodeVolume;
use crate::data_location::names::hostname;
use crate::data_location::search::tasks_with;
use crate::orchestrator::restart;
use crate::orchestrator::service::{self, is_down};
use crate::orchestrator::slot::{self, SlotKey};
use crate::pass::Pass;

/// A source reports several times within this.
const SILENCE_TIMEOUT_SECONDS: i64 = 120;
/// It doubles with each failure, because a late one has restarted the tasks.
const RETRY_SECONDS: i64 = 5;
const MAX_RETRY_SECONDS: i64 = 3600;
/// How often a move without a target looks for room, which depends on all tasks.
const TARGET_CHECK_SECONDS: i64 = 30;

/// Returns when to call it again without an event, in seconds since 1970.
pub fn advance(moving: DataMove, pass: &mut Pass<'_>) -> Result<Option<i64>, TxError> {
    let group = Group::of(pass.tx, moving.current_slots(pass.tx), &moving.from)?;
    let is_over = match moving.phase {
        Phase::Committed => is_cleaned_up(pass.tx, &moving, &group),
        Phase::Stopping | Phase::Finishing => false,
        Phase::Copying | Phase::Failed => {
            group.slots.is_empty() || !moving.is_requested && !group.must_leave(pass.tx)
        }
    };
    match moving.phase {
        _ if is_over => moving.remove(pass.tx).map(|()| None),
        Phase::Committed => Ok(None),
        Phase::Failed => retry(moving, &group, pass.tx),
        _ if moving.skips_copy => switch(&moving, &group, pass).map(|()| None),
        _ => copy(moving, &group, pass),
    }
}

/// A slot that has lost the target may be back on the source, and uses the old copy.
fn is_cleaned_up(view: &View, moving: &DataMove, group: &Group) -> bool {
    moving.progress == Progress::SetAside
        || view.node(&moving.from).is_none()
        || moving.volumes().any(|it| group.sources.contains(it))
}

fn copy(mut moving: DataMove, group: &Group, pass: &mut Pass<'_>) -> Result<Option<i64>, TxError> {
    let (now, phase) = (pass.tx.now().seconds, moving.phase);
    let users = users(pass.tx, &moving, group);
    if let Some(why) = failure(pass.tx, &moving, group, now) {
        warn!(
            volume.name = moving.subject(),
            reason = why,
            "moving data to another node failed"
        );
        (moving.phase, moving.last_failure) = (Phase::Failed, why);
        moving.failures += 1;
    } else if phase == Phase::Copying && moving.progress == Progress::Synced {
        moving.slots = group.slots.keys().cloned().collect();
        let other = users.iter().find(|it| !is_restartable(it, group));
        moving.waits_for = other.map(|it| service_name(it).to_owned());
        if other.is_none() {
            replace_tasks(group, pass)?;
            moving.phase = Phase::Stopping;
        }
    } else if phase == Phase::Stopping && users.is_empty() {
        moving.phase = Phase::Finishing;
    } else if phase == Phase::Finishing && moving.progress == Progress::Installed {
        commit(pass.tx, &moving, group)?;
        moving.phase = Phase::Committed;
    }
    if moving.phase != phase {
        moving.changed = now;
    }
    moving.put(pass.tx)?;
    Ok(Some(moving.changed + SILENCE_TIMEOUT_SECONDS))
}

fn failure(view: &View, moving: &DataMove, group: &Group, now: i64) -> Option<String> {
    let (from, to) = (hostname(view, &moving.from), hostname(view, &moving.to));
    let Some(target) = view.node(&moving.to).filter(|it| !is_down(it)) else {
        return Some(format!("{to} is down"));
    };
    match &moving.progress {
        Progress::Failed(why) => Some(why.clone()),
        Progress::Installed if moving.phase == Phase::Finishing => None,
        _ if now >= moving.changed + SILENCE_TIMEOUT_SECONDS => {
            Some(format!("{from} does not report any progress"))
        }
        _ if moving.phase != Phase::Copying => group.source_obstacle(view),
        _ if group.sources != moving.sources => Some("the mounts have changed".to_owned()),
        _ => group
            .source_obstacle(view)
            .or_else(|| Some(format!("{to}: {}", group.target_obstacle(view, target)?))),
    }
}

/// The tasks on the source that may still write to the data.
fn users(view: &View, moving: &DataMove, group: &Group) -> Vec<Task> {
    let own = group.slots.values().flat_map(|it| it.tasks(view));
    let own = own.filter(|it| it.node_id == *moving.from).map(|it| &**it);
    let others = moving
        .volumes()
        .flat_map(|it| tasks_with(view, it, &moving.from));
    own.chain(others)
        .filter(|it| !slot::is_over(it))
        .cloned()
        .collect()
}

/// A job is left to finish.
fn is_restartable(task: &Task, group: &Group) -> bool {
    task.job_iteration.is_none()
        && group
            .slots
            .contains_key(&(task.service_id.to_string(), task.slot))
}

/// The scheduler holds the new tasks back until the move is committed or has failed.
fn replace_tasks(group: &Group, pass: &mut Pass<'_>) -> Result<(), TxError> {
    for data in group.slots.values() {
        let live = data
            .tasks(pass.tx)
            .filter(|it| slot::is_live(it) && !it.has_stopped() && is_restartable(it, group));
        let (old, new): (Vec<Arc<Task>>, Vec<_>) =
            live.cloned().partition(|it| it.node_id == *group.from);
        old.iter().try_for_each(|it| restart::stop(pass, &it.id))?;
        if !old.is_empty() && new.is_empty() {
            let key = SlotKey::Number(data.number);
            let task =
                service::new_task(&data.service, &key, TaskState::Running, pass.tx, pass.now);
            pass.tx.create_task(task)?;
        }
    }
    Ok(())
}

fn commit(tx: &mut Tx, moving: &DataMove, group: &Group) -> Result<(), TxError> {
    // Their services may have been removed since the tasks stopped.
    let mut claims = group.claims.clone();
    for volume in moving.volumes() {
        claims.extend(
            Claim::on(tx, volume)?
                .into_iter()
                .filter(|it| it.node == moving.from),
        );
    }
    for claim in claims
        .into_iter()
        .filter(|it| moving.sources.contains(&it.source))
    {
        let former = (claim.node.clone(), claim.hostname.clone());
        let mut claim = claim.at(tx, &moving.to, tx.now().seconds);
        if moving.skips_copy {
            claim.accept();
            // The operator may have thought of only one of the volumes.
            let is_on = |node| NodeVolume::is_on(tx, &claim.source, node);
            if is_on(&moving.from) && !is_on(&moving.to) {
                claim.left_on.extend([former]);
            }
        }
        claim.put(tx)?;
    }
    info!(
        volume.name = moving.subject(),
        node.id = moving.to,
        "data of a service is now on another node"
    );
    Ok(())
}

/// Moves only the tasks.
fn switch(moving: &DataMove, group: &Group, pass: &mut Pass<'_>) -> Result<(), TxError> {
    replace_tasks(group, pass)?;
    let tasks = group.slots.values().flat_map(|it| it.tasks(pass.tx));
    let old: Vec<_> = tasks
        .filter(|it| it.node_id == *moving.from && !slot::is_over(it))
        .cloned()
        .collect();
    if old.is_empty() || pass.tx.node(&moving.from).is_none_or(|it| is_down(it)) {
        old.iter().try_for_each(|it| restart::stop(pass, &it.id))?;
        commit(pass.tx, moving, group)?;
        moving.remove(pass.tx)?;
    }
    Ok(())
}

fn retry(failed: DataMove, group: &Group, tx: &mut Tx) -> Result<Option<i64>, TxError> {
    let now = tx.now().seconds;
    let delay = RETRY_SECONDS << failed.failures.saturating_sub(1).min(16);
    let due = failed.changed + delay.min(MAX_RETRY_SECONDS);
    let is_requested = failed.is_requested && !failed.has_failed();
    if !is_requested && !group.must_leave(tx) {
        return Ok(None);
    }
    if now < due && !failed.to.is_empty() {
        return Ok(Some(due));
    }
    let target = match is_requested {
        true => Ok(failed.to.clone()),
        false => group.choose_target(tx, &failed.to),
    };
    let mut next = group.new_move(target, now);
    (next.is_requested, next.failures) = (is_requested, failed.failures);
    if next.to.is_empty() {
        (next.id, next.changed) = (failed.id, failed.changed);
    } else {
        failed.remove(tx)?;
        next.last_failure = failed.last_failure;
    }
    next.put(tx)?;
    Ok(Some(now + TARGET_CHECK_SECONDS))
}
