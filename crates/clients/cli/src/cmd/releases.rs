//! Submits a stack's release, and follows it.

use std::time::{Duration, Instant};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use skep_client::escape;
use skep_objects::release::{Accepted, Release, State};
use skep_objects::{BACKUP_BEFORE_DEPLOY_LABEL, go_bool};

use super::objects::text;
use super::typed::decode;
use crate::context::Context;
use crate::error::{CliError, ErrorCause, cause_of};

/// Covers an election, and the restart of the manager that the client uses.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The leader answers within 10 seconds, also if nothing has happened.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy)]
pub(super) struct Releases<'a> {
    pub context: &'a Context,
    pub stack: &'a str,
    pub quiet: bool,
    /// Follows a release only until all its specs are applied.
    pub detaches: bool,
}

/// Whether a manager is a dockerd or an earlier release. A proxy in front of the API may refuse unknown routes too.
pub(super) fn is_unsupported(error: &CliError) -> bool {
    is_blocked(error) || error.status == Some(501) || cause_of(error) == ErrorCause::NoRoute
}

/// Whether a proxy or an authorization plugin has refused the route. That says nothing about what the managers have.
pub(super) fn is_blocked(error: &CliError) -> bool {
    matches!(error.status, Some(403 | 405))
}

/// Only a release makes the backups that volumes ask for, so these running services cannot be updated one by one. `why` is
/// the error with which the release was refused.
pub(super) fn refuse_without_backup<'a>(
    specs: impl IntoIterator<Item = &'a Value>,
    why: &CliError,
) -> Result<(), CliError> {
    let is_protected = |mount: &&Value| {
        let label = mount["VolumeOptions"]["Labels"][BACKUP_BEFORE_DEPLOY_LABEL].as_str();
        label.and_then(go_bool::parse) == Some(true) && mount["ReadOnly"] != true
    };
    let mounts_of = |spec: &'a Value| spec["TaskTemplate"]["ContainerSpec"]["Mounts"].as_array();
    let mut mounts = specs.into_iter().filter_map(mounts_of).flatten();
    match mounts.find(is_protected) {
        Some(mount) => Err(CliError::new(format!(
            "volume {} has the label {BACKUP_BEFORE_DEPLOY_LABEL}, which needs a release, and none can be made: {}",
            text(mount, "/Source"),
            why.reason()
        ))),
        None => Ok(()),
    }
}

impl<'a> Releases<'a> {
    pub fn quiet(context: &'a Context, stack: &'a str) -> Self {
        Self {
            context,
            stack,
            quiet: true,
            detaches: true,
        }
    }

    /// Waits until no release of the stack runs. Returns the number of the newest, or 0.
    pub async fn await_turn(&self) -> Result<u64, CliError> {
        let (path, mut awaited) = (format!("/stacks/{}/releases", escape(self.stack)), 0);
        loop {
            let all: Vec<Release> = retry(|| in_time(self.context.client.get(&path))).await?;
            let Some(running) = all.iter().find(|release| release.state == State::Running) else {
                return Ok(all.first().map_or(0, |newest| newest.number));
            };
            if std::mem::replace(&mut awaited, running.number) != running.number {
                self.context
                    .report(&format!("Waiting for {}", running.title()));
            }
            // It returns with the release's next line. An error shows in the next request.
            let change = format!("{path}/{}?after={}", running.number, running.log.len());
            let _ = in_time(self.context.client.get(&change)).await;
        }
    }

    /// Whether an atomic release has failed, and its rollback has succeeded.
    pub async fn was_undone(&self, number: u64) -> bool {
        let path = format!("/stacks/{}/releases", escape(self.stack));
        let all = in_time(self.context.client.get(&path)).await;
        let all: Vec<Release> = all.and_then(decode).unwrap_or_default();
        let find = |number| all.iter().find(|release| release.number == number);
        let failed = find(number).filter(|release| release.state == State::Failed);
        let rollback = failed.and_then(|release| find(release.rolled_back_by?));
        rollback.is_some_and(|rollback| rollback.state == State::Succeeded)
    }

    /// `route` is below the stack's. The request may be sent more than once.
    pub async fn post<T: DeserializeOwned>(
        &self,
        route: &str,
        request: &impl Serialize,
    ) -> Result<T, CliError> {
        let (path, body) = (
            format!("/stacks/{}/{route}", escape(self.stack)),
            json!(request),
        );
        retry(|| self.context.client.post(&path, &body)).await
    }

    /// Prints the release's warnings and log. If it is rolled back, this waits for that too.
    pub async fn follow(&self, accepted: Accepted) -> Result<(), CliError> {
        accepted
            .warnings
            .iter()
            .for_each(|it| self.context.warn(it));
        let release = self.watch(accepted.number).await?;
        if matches!(release.state, State::Running | State::Succeeded) {
            return Ok(());
        }
        let stack = self.stack;
        let outcome = match release.rolled_back_by {
            Some(number) => {
                self.context.report(&format!(
                    "Release {} has failed, rolling back",
                    release.number
                ));
                let waiting = Self {
                    detaches: false,
                    ..*self
                };
                match waiting.watch(number).await {
                    Ok(it) if it.state == State::Succeeded => "It was rolled back.".to_owned(),
                    Ok(it) => format!(
                        "Its rollback has failed too: {}\nIf you have edited mounted files, undo that and deploy again. \
                         For earlier releases, see: skep stack history {stack}",
                        it.error
                    ),
                    Err(error) => format!("The result of its rollback is unknown: {error}"),
                }
            }
            None if release.changed.is_empty() => "It has changed no service.".to_owned(),
            None => format!(
                "It has changed {}. See: skep stack history {stack}",
                release.changed.join(", ")
            ),
        };
        // They say what a rollback has done to the volumes.
        let outcome = [&[outcome], &release.warnings[..]].concat().join("\n");
        Err(CliError::new(format!(
            "{}\nRelease {} of stack {stack} did not succeed. {outcome}",
            release.error, release.number
        )))
    }

    async fn watch(&self, number: u64) -> Result<Release, CliError> {
        let mut printed = 0;
        loop {
            let path = format!(
                "/stacks/{}/releases/{number}?after={printed}",
                escape(self.stack)
            );
            let get = || in_time(self.context.client.get(&path));
            let release: Release =
                retry(get)
                    .await
                    .map_err(|error| match error.is_not_found() {
                        true => CliError::new(format!("stack {} was removed", self.stack)),
                        false => CliError::new(format!(
                            "{error}\nRelease {number} continues. See: skep stack history {}",
                            self.stack
                        )),
                    })?;
            let is_progress =
                |line: &str| line.starts_with("Waiting ") || line.starts_with("Service ");
            for line in release
                .log
                .iter()
                .skip(printed)
                .filter(|it| !(self.quiet && is_progress(it)))
            {
                self.context.report(line);
            }
            printed = printed.max(release.log.len());
            if release.state != State::Running || self.detaches && release.is_applied {
                return Ok(release);
            }
        }
    }
}

pub(super) async fn in_time<T>(
    request: impl Future<Output = Result<T, CliError>>,
) -> Result<T, CliError> {
    let answer = tokio::time::timeout(ANSWER_TIMEOUT, request).await;
    answer.unwrap_or_else(|_| Err(CliError::new("the manager does not answer")))
}

/// The daemon's reason as the whole message. The status stays, since it tells a deployment from Git whether to try again.
pub(super) fn without_prefix(error: CliError) -> CliError {
    CliError {
        message: error.reason().to_owned(),
        ..error
    }
}

pub(super) async fn retry<T: DeserializeOwned, F>(request: impl Fn() -> F) -> Result<T, CliError>
where
    F: Future<Output = Result<serde_json::Value, CliError>>,
{
    let deadline = Instant::now() + RETRY_TIMEOUT;
    loop {
        match request().await {
            Err(error)
                if matches!(error.status, None | Some(502..=504)) && Instant::now() < deadline => {}
            answer => return decode(answer?),
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}
