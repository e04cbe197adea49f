//! Decides how long a running release keeps waiting. Times are milliseconds since 1970.

use std::time::{Duration, SystemTime};

use skep_objects::release::PROGRESS_TIMEOUT_SECONDS;

use crate::health::{Health, allowed_pause, created_at};
use crate::records::{Progress, Stage};
use crate::rollout::{Failure, Next, Rollout};

/// A service that has failed so often since the release's last progress is not waiting for another one, if that
/// was long enough ago for a database to initialise.
const MAX_FAILURES: u64 = 3;
const FAILING_TIMEOUT_MS: i64 = 90_000;
/// For a pull, a copy of a volume, or a job.
const BUSY_TIMEOUT_MS: i64 = 60 * 60 * 1000;

impl Rollout<'_> {
    /// A past time as the wall clock would have shown it with its present setting, so that a jump ends no wait.
    fn adjusted(&self, time: i64, now: i64) -> i64 {
        let stamp = SystemTime::UNIX_EPOCH + Duration::from_millis(time.unsigned_abs());
        let age = self.moment.since(&stamp.into()).as_millis();
        now.saturating_sub(i64::try_from(age).unwrap_or(i64::MAX))
    }

    /// The start and the length of the time limit.
    fn timeout(&self, now: i64, has_hook: bool, is_busy: bool) -> (i64, i64) {
        let since = self
            .adjusted(self.resumed_at, now)
            .max(self.adjusted(self.progress.progressed_at, now));
        let has_canary = self.progress.steps.iter().any(|step| step.awaits_canary);
        match self.progress.options.timeout_seconds {
            Some(seconds) => (
                self.adjusted(self.progress.release.created * 1000, now) + 1000,
                i64::from(seconds) * 1000,
            ),
            // Hooks and canaries have their own time limits.
            None if has_hook || has_canary || !self.progress.has_begun => (now, BUSY_TIMEOUT_MS),
            None if is_busy => (since, BUSY_TIMEOUT_MS),
            None => {
                let pause = self.specs.iter().map(allowed_pause).max();
                (
                    since.saturating_add(pause.unwrap_or(0)),
                    i64::from(PROGRESS_TIMEOUT_SECONDS) * 1000,
                )
            }
        }
    }

    /// Whether the release keeps waiting, and for how long.
    pub fn judge(&self, now: i64, has_progressed: bool) -> Next {
        let Progress {
            steps,
            progressed_at,
            ..
        } = &self.progress;
        let unready = Vec::from_iter(self.health.iter().filter(|it| !it.1.is_ready(now)));
        let hook = steps.iter().find(|it| it.stage == Stage::HookRuns);
        let has_waited = self.progress.options.timeout_seconds.is_none()
            && now - self.adjusted(*progressed_at, now) >= FAILING_TIMEOUT_MS;
        let is_failing = |it: &Health| {
            let recent = it
                .failed
                .iter()
                .filter(|it| created_at(it) >= *progressed_at)
                .count();
            it.has_given_up
                || has_waited
                    && it.up < it.wanted
                    && recent as u64 >= MAX_FAILURES * (it.wanted - it.up)
        };
        if let Some((name, health)) = unready.first()
            && hook.is_none()
            && !has_progressed
            && self.health.values().all(|it| it.listens_at <= now)
            && unready.iter().all(|it| is_failing(it.1))
        {
            let how = if health.has_given_up {
                "has failed and is not restarted"
            } else {
                "keeps failing"
            };
            return Next::Fail(Failure::of(
                format!("service {name} {how}"),
                health.culprit(),
            ));
        }
        let (start, timeout) =
            self.timeout(now, hook.is_some(), unready.iter().any(|it| it.1.is_busy));
        let deadline = start.saturating_add(timeout);
        if now < deadline {
            let stable = unready
                .iter()
                .flat_map(|it| [it.1.stable_at, it.1.overdue_at().unwrap_or(0)])
                .chain(self.health.values().map(|it| it.listens_at))
                .filter(|it| *it > now);
            return Next::Wait(stable.fold(deadline, i64::min));
        }
        let slowest = unready
            .iter()
            .find(|it| it.1.culprit().is_some())
            .or(unready.first());
        let waiting = steps
            .iter()
            .find(|it| it.stage < Stage::Applied)
            .map_or("", |it| &it.service);
        let (what, task) = match (hook, slowest) {
            (Some(step), _) => (
                format!("the pre-deploy hook of {} did not end", step.service),
                None,
            ),
            (_, Some((name, health))) => (
                format!("service {name} did not become ready"),
                health.culprit(),
            ),
            _ => (format!("service {waiting} was not deployed"), None),
        };
        Next::Fail(Failure::of(
            format!("{what} within {}s", timeout / 1000),
            task,
        ))
    }
}
