//! Who may release a stack: its Git branch, its followed images, or a user. These records change in the transactions of releases.

use serde::{Deserialize, Serialize};
use skep_manager::support::ControlError;
use skep_objects::FOLLOW_LABEL;
use skep_objects::automation::{Attempt, GitSource, Outcome, Trigger};
use skep_objects::release::State;
use skep_store::records::{Json, NamedRecord, Record};
use skep_store::{Tx, TxError, View};

use crate::records::{Progress, Result};
use crate::specs;

/// A stack that follows a branch.
#[derive(Clone, Serialize, Deserialize)]
pub struct GitStack {
    pub stack: String,
    pub source: GitSource,
    /// Grows with each `stack sync` and each change of the source. A deployment that has begun before is refused.
    pub sync: u64,
    /// The value that `sync` got when the source was last set.
    pub connected_at_sync: u64,
    pub attempt: Option<Attempt>,
    pub webhook_secret: String,
}

/// While it exists, neither a commit nor a followed image is deployed.
#[derive(Debug, Serialize, Deserialize)]
pub struct Pause {
    pub stack: String,
    pub reason: String,
}

impl std::fmt::Debug for GitStack {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.source.fmt(f)
    }
}

impl Record for GitStack {
    const KIND: &str = "skep.git-stack";
    type Encoding = Json;
}

impl NamedRecord for GitStack {
    fn name(&self) -> String {
        record_name::<Self>(&self.stack)
    }
}

impl Record for Pause {
    const KIND: &str = "skep.stack-pause";
    type Encoding = Json;
}

impl NamedRecord for Pause {
    fn name(&self) -> String {
        record_name::<Self>(&self.stack)
    }
}

impl GitStack {
    /// Whether the last `stack deploy --git` has no result yet.
    pub fn is_newly_connected(&self) -> bool {
        self.attempt
            .as_ref()
            .is_none_or(|attempt| attempt.sync < self.connected_at_sync)
    }

    /// Whether the last `stack sync` has no result yet.
    pub fn is_sync_pending(&self) -> bool {
        self.attempt
            .as_ref()
            .is_none_or(|attempt| attempt.sync < self.sync)
    }
}

/// The name of a stack's only record of a kind.
pub fn record_name<T: Record>(stack: &str) -> String {
    format!("{}/{}", T::KIND, hex::encode(stack))
}

/// A stack's only record of a kind.
pub fn record_of<T: Record>(view: &View, stack: &str) -> std::result::Result<Option<T>, TxError> {
    Ok(T::get(view, &record_name::<T>(stack))?)
}

/// Whether a pause would hold anything back.
pub fn is_automatic(view: &View, stack: &str) -> bool {
    let mut specs = specs::services_of(view, stack).filter_map(|service| service.spec.as_ref());
    GitStack::exists(view, &record_name::<GitStack>(stack))
        || specs.any(|spec| specs::label(spec, FOLLOW_LABEL).is_some_and(|rule| !rule.is_empty()))
}

pub fn refuse_paused(view: &View, stack: &str) -> Result<()> {
    match record_of::<Pause>(view, stack)? {
        Some(pause) => Err(ControlError::Invalid(format!(
            "stack {stack} is paused {}: run `skep stack resume {stack}` first",
            pause.reason
        ))),
        None => Ok(()),
    }
}

/// Refuses a release that its trigger may not make now. A partial one, such as a secret's rotation, has no stack file.
pub(crate) fn admit(view: &View, stack: &str, trigger: &Trigger, is_partial: bool) -> Result<()> {
    let git = record_of::<GitStack>(view, stack)?;
    match trigger {
        Trigger::User => {
            if git.is_some() && !is_partial && record_of::<Pause>(view, stack)?.is_none() {
                return Err(ControlError::Invalid(format!(
                    "stack {stack} follows Git, so its next commit would undo this deployment: push the change, or run `skep stack pause {stack}` first"
                )));
            }
            Ok(())
        }
        Trigger::Commit { sync, .. } => {
            if git.is_none_or(|git| git.sync != *sync) {
                return Err(ControlError::Invalid(format!(
                    "the source of stack {stack} has changed during the deployment"
                )));
            }
            refuse_paused(view, stack)
        }
        Trigger::FollowedImage => refuse_paused(view, stack),
    }
}

/// Stores that a commit has made this release, or with `None` that it has needed none.
pub(crate) fn note_release(
    tx: &mut Tx,
    stack: &str,
    trigger: &Trigger,
    release: Option<u64>,
) -> Result<()> {
    let (Trigger::Commit { commit, sync }, Some(mut git)) =
        (trigger, record_of::<GitStack>(tx, stack)?)
    else {
        return Ok(());
    };
    git.attempt = Some(Attempt {
        commit: commit.clone(),
        sync: *sync,
        outcome: release.map_or(Outcome::Unchanged, |_| Outcome::Releasing),
        release,
        error: String::new(),
        warnings: Vec::new(),
        output: Vec::new(),
    });
    Ok(git.put(tx)?)
}

/// Gives a commit the result of its release.
pub(crate) fn note_end(tx: &mut Tx, progress: &Progress) -> std::result::Result<(), TxError> {
    // The doctor reports a record that cannot be read, which must not keep a release running.
    let Ok(Some(mut git)) = record_of::<GitStack>(tx, &progress.stack) else {
        return Ok(());
    };
    let release = &progress.release;
    let Some(attempt) = git
        .attempt
        .as_mut()
        .filter(|attempt| attempt.release == Some(release.number))
    else {
        return Ok(());
    };
    attempt.outcome = match release.state {
        State::Running => Outcome::Releasing,
        State::Succeeded => Outcome::Deployed,
        State::Failed => Outcome::Failed,
        State::Superseded => Outcome::Superseded,
    };
    attempt.error.clone_from(&release.error);
    git.put(tx)
}

/// Returns a line for the rollback's log.
pub(crate) fn pause_for_rollback(tx: &mut Tx, stack: &str) -> Result<Option<String>> {
    if !is_automatic(tx, stack) {
        return Ok(None);
    }
    let pause = Pause {
        stack: stack.to_owned(),
        reason: "by a rollback".to_owned(),
    };
    pause.put(tx)?;
    Ok(Some(format!(
        "Pausing stack {stack}: nothing is deployed automatically until `skep stack resume {stack}`"
    )))
}

/// A removed stack follows nothing.
pub(crate) fn note_removal(tx: &mut Tx, stack: &str) -> std::result::Result<(), TxError> {
    GitStack::remove_named(tx, &record_name::<GitStack>(stack))?;
    Pause::remove_named(tx, &record_name::<Pause>(stack))
}
