//! The services that a rollback stops for a restore, and when they may start again.
//!
//! **Invariant.** Once a volume may have changed, a stopped service starts only with the spec that a rollback gives it. A
//! rollback that ends before is *unfinished*: its services stay stopped, and the stack accepts only a rollback that continues
//! it, or one that abandons it by naming a release.

use skep_manager::support::{ControlError, Hold, is_live};
use skep_objects::problems::{Level, Problem, Subject, list};
use skep_objects::release::{RollbackRequest, State};
use skep_objects::swarmkit::TaskState;
use skep_store::records::NamedRecord as _;
use skep_store::{StoreObject as _, Tx, TxError, View};

use crate::records::{Progress, Result};

const HOLD_REASON: &str = "restore";

/// Removes the service's tasks, and keeps it from getting new ones. Returns false if the release has done so before.
pub fn stop(tx: &mut Tx, progress: &mut Progress, id: &str) -> std::result::Result<bool, TxError> {
    if !progress.stopped.insert(id.to_owned()) {
        return Ok(false);
    }
    Hold::set(tx, id, HOLD_REASON, true)?;
    let live = tx.tasks_by_service(id).filter(|task| is_live(task));
    for task in Vec::from_iter(live.map(|task| task.id.clone())) {
        tx.edit_task(&task, |task| task.set_desired_state(TaskState::Remove))?;
    }
    Ok(true)
}

/// Lets a service that was stopped for a restore have tasks again.
pub fn resume(tx: &mut Tx, progress: &mut Progress, id: &str) -> std::result::Result<(), TxError> {
    if progress.stopped.remove(id) {
        Hold::set(tx, id, HOLD_REASON, false)?;
    }
    Ok(())
}

fn resume_all(tx: &mut Tx, progress: &mut Progress) -> std::result::Result<(), TxError> {
    for id in progress.stopped.clone() {
        resume(tx, progress, &id)?;
    }
    Ok(())
}

/// For every end of a release. One that has not succeeded gets a warning that says what its volumes hold.
pub fn note_end(tx: &mut Tx, progress: &mut Progress) -> std::result::Result<(), TxError> {
    if progress.release.state == State::Succeeded {
        let earlier_copies = progress.replacements.earlier_copies.clone();
        progress.release.log.extend(earlier_copies);
        return resume_all(tx, progress);
    }
    let replacements = &progress.replacements;
    if !replacements.may_have_changed() && !replacements.has_inherited_stop {
        resume_all(tx, progress)?;
    }
    progress.stopped.retain(|id| tx.service(id).is_some());
    let mut sentences = progress.replacements.describe();
    if is_unfinished(progress) {
        let services = progress.stopped.iter().filter_map(|id| tx.service(id));
        let names = list(services.map(|service| service.name()));
        if !progress.stopped.is_empty() {
            sentences.push(format!("These services stay stopped: {names}."));
        }
        sentences.push(format!("Remove the cause, and {}", advice(progress)));
    }
    if !sentences.is_empty() {
        progress.release.warnings.push(sentences.join(" "));
    }
    Ok(())
}

pub fn is_unfinished(progress: &Progress) -> bool {
    let is_half_restored =
        progress.replacements.may_have_changed() && !progress.restores.is_empty();
    !progress.is_running() && (is_half_restored || !progress.stopped.is_empty())
}

/// Whether it has abandoned an unfinished rollback. If it fails too, it has no restore that another could continue.
pub fn is_abandonment(progress: &Progress) -> bool {
    let replacements = &progress.replacements;
    replacements.has_inherited_stop
        && replacements.volumes.is_empty()
        && progress.restores.is_empty()
}

fn unfinished(view: &View, stack: &str) -> Result<Option<Progress>> {
    Ok(Progress::of_stack(view, stack)?
        .into_iter()
        .find(is_unfinished))
}

/// For a deployment, after it has superseded the running release.
pub fn refuse_unfinished(view: &View, stack: &str) -> Result<()> {
    unfinished(view, stack)?.map_or(Ok(()), |rollback| Err(refusal(&rollback)))
}

/// Ends the stack's unfinished rollback for the one that is requested, and returns it as it was. The caller has to stop its
/// services again in this transaction.
pub fn take_over(tx: &mut Tx, stack: &str, request: &RollbackRequest) -> Result<Option<Progress>> {
    let Some(rollback) = unfinished(tx, stack)? else {
        return Ok(None);
    };
    let target = rollback.replacements.target;
    let is_accepted = if request.data && !is_abandonment(&rollback) {
        request.release.is_none_or(|number| number == target)
    } else {
        request.release.is_some()
    };
    if !is_accepted {
        return Err(refusal(&rollback));
    }
    let mut ended = rollback.clone();
    resume_all(tx, &mut ended)?;
    ended.restores.clear();
    ended.put(tx)?;
    Ok(Some(rollback))
}

pub fn problem(rollback: &Progress) -> Problem {
    let stack = &rollback.stack;
    Problem {
        level: Level::Bad,
        check: "services".to_owned(),
        source: "release".to_owned(),
        text: format!(
            "The rollback of the data of stack {stack} is not finished, and its services are stopped"
        ),
        why: rollback.replacements.describe().join(" "),
        advice: format!(
            "see `skep stack history {stack} {}` for the cause, and {}",
            rollback.release.number,
            advice(rollback)
        ),
        about: vec![Subject::new("stacks", stack, stack)],
        ..Problem::default()
    }
}

fn refusal(rollback: &Progress) -> ControlError {
    ControlError::Precondition(format!(
        "release {} ({}) has not finished: wait for it, or {}",
        rollback.release.number,
        rollback.release.description,
        advice(rollback)
    ))
}

fn advice(rollback: &Progress) -> String {
    let stack = &rollback.stack;
    if is_abandonment(rollback) {
        return format!(
            "name a release again: `skep stack rollback {stack} NUMBER`, or with `--data` to restore its volumes"
        );
    }
    format!(
        "continue with `skep stack rollback --data {stack}`. To start a release on the volumes as they are, run \
         `skep stack rollback {stack} NUMBER`"
    )
}
