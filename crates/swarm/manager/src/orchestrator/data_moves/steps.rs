//! Takes a move from one phase to the next.
//!
//! The commit is the only step that changes which copy is valid, and no task runs on either node between the stop and
//! the commit. So any failure before it lets the tasks start again on the source.

use std::sync::Arc;
use std::time::Duration;

use prost_types::Timestamp;
use skep_objects::swarmkit::{Task, TaskState};
use skep_objects::volume_moves::{Phase, Progress};
use skep_store::records::NamedRecord as _;
use skep_store::{Tx, TxError, View};
use skep_template::task::service_name;
use tracing::{info, warn};

use super::group::Group;
use crate::clock::Moment;
use crate::data_location::claim::Claim;
use crate::data_location::data_move::DataMove;
use crate::data_location::inventory::NodeVolume;
use crate::data_location::names::{Read, hostname};
use crate::data_location::search::tasks_with;
use crate::orchestrator::restart;
use crate::orchestrator::service::{self, is_down};
use crate::orchestrator::slot::{self, SlotKey};
use crate::pass::Pass;

/// A source reports several times within this.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(120);
/// It doubles with each failure, because a late one has restarted the tasks.
const RETRY_DELAY: Duration = Duration::from_secs(5);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(3600);
/// How often a move without a target looks for room, which depends on all tasks.
const TARGET_CHECK_PERIOD: Duration = Duration::from_secs(30);

/// Returns how soon to call it again without an event.
pub fn advance(mut moving: DataMove, pass: &mut Pass<'_>) -> Result<Option<Duration>, TxError> {
    let group = Group::of(pass.tx, moving.current_slots(pass.tx), &moving.from)?;
    let is_over = match moving.phase {
        Phase::Committed => is_cleaned_up(pass.tx, &moving, &group),
        Phase::Stopping | Phase::Finishing => false,
        Phase::Copying | Phase::Failed => {
            group.slots.is_empty()
                || pass.tx.node(&moving.from).is_none()
                || !moving.is_requested && !group.must_leave(pass.tx)
        }
    };
    // Once stopped, the tasks stay so during further attempts: the operator may be turning the node off.
    let has_given_up = moving.stops_tasks || moving.has_failed();
    moving.stops_tasks = has_given_up && !moving.is_requested && group.yields_to_drain(pass.tx);
    match moving.phase {
        _ if is_over => moving.remove(pass.tx).map(|()| None),
        Phase::Committed => Ok(None),
        Phase::Failed => retry(moving, &group, pass),
        _ if moving.skips_copy => switch(&moving, &group, pass).map(|()| None),
        _ => copy(moving, &group, pass),
    }
}

/// The time since the move last changed.
fn age(moving: &DataMove, now: Moment) -> Duration {
    now.since(&Timestamp {
        seconds: moving.changed,
        nanos: 0,
    })
}

/// A slot that has lost the target may be back on the source, and uses the old copy.
fn is_cleaned_up(view: &View, moving: &DataMove, group: &Group) -> bool {
    moving.progress == Progress::SetAside
        || view.node(&moving.from).is_none()
        || moving.volumes().any(|it| group.sources.contains(it))
}

fn copy(
    mut moving: DataMove,
    group: &Group,
    pass: &mut Pass<'_>,
) -> Result<Option<Duration>, TxError> {
    let (now, phase) = (pass.tx.now().seconds, moving.phase);
    let users = users(pass.tx, &moving, group);
    if let Some(why) = failure(pass.tx, &moving, group, pass.now) {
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
        mark_copies(pass.tx, &moving)?;
        moving.phase = Phase::Finishing;
    } else if phase == Phase::Finishing && moving.progress == Progress::Installed {
        commit(pass.tx, &moving, group)?;
        moving.phase = Phase::Committed;
    }
    if moving.phase != phase {
        moving.changed = now;
    }
    moving.put(pass.tx)?;
    Ok(Some(SILENCE_TIMEOUT.saturating_sub(age(&moving, pass.now))))
}

/// The target is about to give its copies the volumes' names. They are not the slots' data until the commit.
fn mark_copies(tx: &mut Tx, moving: &DataMove) -> Result<(), TxError> {
    for mut claim in claims_on_source(tx, moving)? {
        claim.abandoned_copies.insert(moving.to.clone());
        claim.put(tx)?;
    }
    Ok(())
}

/// The claims on the copied volumes. Their services may have been removed since the tasks stopped.
fn claims_on_source(view: &View, moving: &DataMove) -> Read<Vec<Claim>> {
    let mut claims = Vec::new();
    for volume in moving.volumes() {
        claims.extend(Claim::on(view, volume)?);
    }
    claims.retain(|claim| claim.node == moving.from);
    Ok(claims)
}

fn failure(view: &View, moving: &DataMove, group: &Group, now: Moment) -> Option<String> {
    let (from, to) = (hostname(view, &moving.from), hostname(view, &moving.to));
    let Some(target) = view.node(&moving.to).filter(|it| !is_down(it)) else {
        return Some(format!("{to} is down"));
    };
    match &moving.progress {
        Progress::Failed(why) => Some(why.clone()),
        Progress::Installed if moving.phase == Phase::Finishing => None,
        _ if age(moving, now) >= SILENCE_TIMEOUT => {
            Some(format!("{from} does not report any progress"))
        }
        _ if moving.phase != Phase::Copying => group.source_obstacle(view),
        _ if group.sources != moving.sources || !group.volumes().eq(moving.volumes()) => {
            Some("the mounts have changed".to_owned())
        }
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
pub fn replace_tasks(group: &Group, pass: &mut Pass<'_>) -> Result<(), TxError> {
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
    let mut claims = group.claims.clone();
    claims.extend(claims_on_source(tx, moving)?);
    for claim in claims
        .into_iter()
        .filter(|it| moving.sources.contains(&it.source))
    {
        let moved = if moving.skips_copy {
            claim_without_copy(tx, claim, &moving.to)
        } else {
            claim.at(tx, &moving.to, tx.now().seconds)
        };
        moved.put(tx)?;
    }
    info!(
        volume.name = moving.subject(),
        node.id = moving.to,
        "data of a service is now on another node"
    );
    Ok(())
}

/// The claim once an operator has chosen whatever the node has.
pub fn claim_without_copy(tx: &Tx, old: Claim, node: &str) -> Claim {
    let is_on = |node| NodeVolume::is_on(tx, &old.source, node);
    // The operator may have thought of only one of the volumes.
    let is_left = old.vanished.is_none() && is_on(&old.node) && !is_on(node);
    let left = is_left.then(|| (old.node.clone(), old.hostname.clone()));
    let mut claim = old.at(tx, node, tx.now().seconds);
    claim.accept(tx.now().seconds);
    claim.left_on.extend(left);
    claim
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

fn retry(
    failed: DataMove,
    group: &Group,
    pass: &mut Pass<'_>,
) -> Result<Option<Duration>, TxError> {
    let is_requested = failed.is_requested && !failed.has_failed();
    if !is_requested && !group.must_leave(pass.tx) {
        return Ok(None);
    }
    let delay = RETRY_DELAY * (1 << failed.failures.saturating_sub(1).min(16));
    let left = delay
        .min(MAX_RETRY_DELAY)
        .saturating_sub(age(&failed, pass.now));
    if !left.is_zero() && !failed.to.is_empty() {
        failed.put(pass.tx)?;
        return Ok(Some(left));
    }
    let target = if is_requested {
        Ok(failed.to.clone())
    } else {
        group.choose_target(pass.tx, &failed.to)
    };
    let mut next = group.new_move(target, pass.tx.now().seconds);
    next.is_requested = is_requested;
    next.failures = failed.failures;
    next.stops_tasks = failed.stops_tasks;
    if next.to.is_empty() {
        next.id = failed.id;
        next.changed = failed.changed;
    } else {
        failed.remove(pass.tx)?;
        next.last_failure = failed.last_failure;
    }
    next.put(pass.tx)?;
    Ok(Some(TARGET_CHECK_PERIOD))
}
