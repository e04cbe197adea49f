//! Follows the branch of one stack.

use std::time::Duration;

use futures::future::{BoxFuture, OptionFuture};
use parking_lot::Mutex;
use skep_cli::GitDeployment;
use skep_manager::support::ControlError;
use skep_objects::automation::{Attempt, BUILD_TITLE, Check, Commit, Outcome, WARNING_PREFIX};
use skep_objects::ids::new_id;
use skep_releases::triggers::{GitStack, Pause, record_name, record_of};
use skep_store::records::{NamedRecord as _, Record as _};
use skep_store::{Tx, View};
use tokio::time::{Instant, sleep, sleep_until};

use super::repository::GitError;
use super::sandbox::Sandbox;
use super::shared::{Shared, Signals};
use super::{checkout, http_check, lost_images};
use crate::keys::StackKey;

const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Until the release is submitted, which has time limits of its own.
const BUILD_TIMEOUT: Duration = Duration::from_secs(3600);
const MAX_WARNINGS: usize = 20;
const MAX_OUTPUT_LINES: usize = 20;

#[derive(Clone, Copy)]
pub struct Follower<'a> {
    pub shared: &'a Shared,
    pub signals: &'a Signals,
    pub stack: &'a str,
}

/// A commit, and the number of the last `stack sync`. Each such pair is deployed at most once.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Target {
    commit: String,
    sync: u64,
}

/// Dropping it ends its fetch or build. A release that it has submitted continues.
struct Deployment<'a> {
    target: Target,
    work: BoxFuture<'a, ()>,
}

impl Target {
    fn of_attempt(git: &GitStack) -> Option<Self> {
        let attempt = git.attempt.as_ref()?;
        Some(Self {
            commit: attempt.commit.id.clone(),
            sync: attempt.sync,
        })
    }
}

impl<'a> Follower<'a> {
    /// Checks go on during a deployment, so that a stuck one never blocks its fix.
    pub async fn run(self, delay: Duration) {
        let mut next_check = Instant::now() + delay;
        let mut is_due = false;
        // The `stack sync` that the last check has served. `None` after a pause.
        let mut checked_sync = self.active().map(|git| git.sync);
        let mut check: Option<BoxFuture<'a, Option<(GitStack, String)>>> = None;
        let mut deployment: Option<Deployment<'a>> = None;
        loop {
            let git = self.active();
            if git.is_none() {
                check = None;
                checked_sync = None;
            }
            let is_outdated = |running: &mut Deployment<'_>| {
                git.as_ref()
                    .is_none_or(|git| git.sync != running.target.sync)
                    && !self.has_result(&running.target)
            };
            if deployment.take_if(is_outdated).is_some() {
                self.signals.update(|activity| activity.deploying = None);
            }
            if let Some(git) =
                git.filter(|git| checked_sync != Some(git.sync) || is_due && check.is_none())
            {
                is_due = false;
                checked_sync = Some(git.sync);
                check = Some(Box::pin(self.check(git)));
            }
            tokio::select! {
                () = sleep_until(next_check) => {
                    is_due = true;
                    next_check = Instant::now() + CHECK_INTERVAL;
                }
                () = self.signals.webhook.notified() => is_due = true,
                () = self.signals.changed.notified() => {}
                Some(found) = OptionFuture::from(check.as_mut()) => {
                    check = None;
                    if let Some((git, commit)) = found {
                        self.follow_head(&mut deployment, git, commit);
                    }
                }
                Some(()) = OptionFuture::from(deployment.as_mut().map(|running| &mut running.work)) => {
                    deployment = None;
                    self.signals.update(|activity| activity.deploying = None);
                }
            }
        }
    }

    /// `None` while the stack is paused.
    fn active(self) -> Option<GitStack> {
        active(&self.shared.store.view(), self.stack)
    }

    fn has_result(self, target: &Target) -> bool {
        let git = record_of::<GitStack>(&self.shared.store.view(), self.stack)
            .ok()
            .flatten();
        git.and_then(|git| Target::of_attempt(&git)).as_ref() == Some(target)
    }

    /// Returns the commit that the branch has.
    async fn check(self, git: GitStack) -> Option<(GitStack, String)> {
        let head = async {
            let repository = self.shared.repository(&git.source)?;
            if let Some(attempt) = git.attempt.as_ref().filter(|_| !git.is_sync_pending())
                && let Some(web) = self.shared.web()
                && http_check::confirms(web, &repository, &attempt.commit.id).await
            {
                return Ok(attempt.commit.id.clone());
            }
            repository.head().await
        };
        match head.await {
            Ok(commit) => Some((git, commit)),
            Err(error) => {
                self.note_check(git.sync, error);
                None
            }
        }
    }

    /// Replaces the deployment if the branch has moved on.
    fn follow_head(self, deployment: &mut Option<Deployment<'a>>, git: GitStack, commit: String) {
        let target = Target {
            commit,
            sync: git.sync,
        };
        let is_running = deployment
            .as_ref()
            .is_some_and(|running| running.target == target);
        let has_result = self.has_result(&target);
        let check = self.signals.activity.borrow().check.clone();
        // The error of a fetch that is repeated stays until that has succeeded, so that it can become a problem.
        if has_result || check.is_none_or(|check| check.error.is_empty() || check.sync < git.sync) {
            self.note_check(git.sync, String::new());
        }
        if is_running {
            return;
        }
        let deploying = (!has_result).then(|| target.commit.clone());
        self.signals
            .update(|activity| activity.deploying = deploying);
        *deployment = (!has_result).then(|| Deployment {
            work: Box::pin(self.deploy(git, target.clone())),
            target,
        });
    }

    fn note_check(self, sync: u64, error: String) {
        let time = self.shared.now();
        self.signals.update(|activity| {
            let earlier = activity.check.take().and_then(|check| check.failing_since);
            if earlier.is_none() && !error.is_empty() {
                tracing::warn!(
                    stack.name = self.stack,
                    error,
                    "reading a Git repository failed"
                );
            }
            let failing_since = (!error.is_empty()).then(|| earlier.unwrap_or(time));
            activity.check = Some(Check {
                time,
                sync,
                error,
                failing_since,
            });
        });
    }

    async fn deploy(self, git: GitStack, target: Target) {
        let mut commit = Commit {
            id: target.commit.clone(),
            ..Commit::default()
        };
        self.signals.update(|activity| {
            activity.log_id = new_id();
            activity.log = vec![format!("Fetching commit {}", commit.short_id())];
            activity.dropped_lines = 0;
        });
        let Ok(permit) = self.shared.builds.acquire().await else {
            return;
        };
        let submitted = async {
            let mut activity = self.signals.activity.subscribe();
            while !self.has_result(&target) && activity.changed().await.is_ok() {}
        };
        let time_limit = async {
            tokio::select! {
                () = sleep(BUILD_TIMEOUT) => {}
                () = submitted => {
                    drop(permit);
                    std::future::pending().await
                }
            }
        };
        let result = tokio::select! {
            result = self.fetch_and_deploy(&git, &mut commit) => result,
            () = time_limit => Err(GitError::Refused("the builds have not ended within an hour".to_owned())),
        };
        let is_stopping = !self
            .shared
            .program
            .daemon()
            .is_ok_and(|daemon| !daemon.stopping.is_cancelled());
        match result {
            // The release has the result, whatever has become of the process.
            _ if self.has_result(&target) => self.note_check(git.sync, String::new()),
            Err(GitError::Refused(error)) if !is_stopping => {
                self.store_failure(commit, git.sync, error).await
            }
            Err(GitError::Refused(error) | GitError::Failed(error)) => {
                self.note_check(git.sync, error)
            }
            Ok(()) => self.note_check(git.sync, "the deployment has made no release".to_owned()),
        }
    }

    async fn fetch_and_deploy(self, git: &GitStack, commit: &mut Commit) -> Result<(), GitError> {
        let repository = self
            .shared
            .repository(&git.source)
            .map_err(GitError::Failed)?;
        let sandbox = Sandbox::create(&self.shared.checkouts).map_err(|error| {
            GitError::Failed(format!("create a directory for the checkout: {error}"))
        })?;
        checkout::fetch(&repository, commit, &sandbox.git_dir(), &sandbox.files()).await?;
        self.signals.log(format!(
            "Deploying commit {} by {}: {}",
            commit.short_id(),
            commit.author,
            commit.subject
        ));
        let without_build = lost_images::services_without_build(self.shared, self.stack).await;
        let key = record_of::<StackKey>(&self.shared.store.view(), self.stack)
            .map_err(|error| GitError::Failed(error.to_string()))?;
        let deployment = GitDeployment {
            stack: self.stack.to_owned(),
            source: git.source.clone(),
            commit: commit.clone(),
            sync: git.sync,
            always_builds: git.is_newly_connected(),
            without_build,
            age_key: key.map(|key| key.0).unwrap_or_default(),
        };
        let client = self
            .shared
            .program
            .client()
            .map_err(|error| GitError::Failed(error.message))?;
        let warnings = Mutex::new(Vec::new());
        let log = |line: String| {
            let mut warnings = warnings.lock();
            if let Some(warning) = line
                .strip_prefix(WARNING_PREFIX)
                .filter(|_| warnings.len() < MAX_WARNINGS)
            {
                warnings.push(warning.to_owned());
            }
            self.signals.log(line);
        };
        let result = sandbox
            .deploy(&deployment, &repository.url.directory, &client, log)
            .await;
        self.store_warnings(&deployment, warnings.into_inner())
            .await;
        result
    }

    async fn store_warnings(self, deployment: &GitDeployment, warnings: Vec<String>) {
        if warnings.is_empty() {
            return;
        }
        let store = |tx: &mut Tx| {
            if let Some(mut git) = record_of::<GitStack>(tx, self.stack)?
                && let Some(attempt) = &mut git.attempt
                && (&attempt.commit.id, attempt.sync) == (&deployment.commit.id, deployment.sync)
            {
                attempt.warnings = warnings;
                git.put(tx)?;
            }
            Ok::<_, ControlError>(())
        };
        // This fails only if the leader has changed. The commit's result is already stored.
        let _ = self.shared.store.update(store).await;
    }

    /// For a commit that has failed before its release.
    async fn store_failure(self, commit: Commit, sync: u64, error: String) {
        let output = last_build(&self.signals.activity.borrow().log);
        let store = |tx: &mut Tx| {
            // A pause or a new source has refused the release, which is not the commit's fault.
            if let Some(mut git) = active(tx, self.stack).filter(|git| git.sync == sync) {
                git.attempt = Some(Attempt {
                    commit,
                    sync,
                    outcome: Outcome::Failed,
                    release: None,
                    error,
                    warnings: Vec::new(),
                    output,
                });
                git.put(tx)?;
            }
            Ok::<_, ControlError>(())
        };
        let stored = self.shared.store.update(store).await;
        self.note_check(
            sync,
            stored
                .err()
                .map(|error| error.to_string())
                .unwrap_or_default(),
        );
    }
}

/// The last lines of the last build in a deployment's log, after its title if the log still has that.
fn last_build(log: &[String]) -> Vec<String> {
    let title = log.iter().rposition(|line| line.starts_with(BUILD_TITLE));
    let first = log
        .len()
        .saturating_sub(MAX_OUTPUT_LINES)
        .max(title.map_or(0, |title| title + 1));
    let lines = title.into_iter().chain(first..log.len());
    lines.map(|line| log[line].clone()).collect()
}

/// `None` if the stack is paused, or follows no branch.
pub(super) fn active(view: &View, stack: &str) -> Option<GitStack> {
    let is_paused = Pause::exists(view, &record_name::<Pause>(stack));
    record_of(view, stack).ok().flatten().filter(|_| !is_paused)
}
