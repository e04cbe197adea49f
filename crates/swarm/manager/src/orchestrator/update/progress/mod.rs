//! The progress of one update.

mod replace;
mod results;
mod resume;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use skep_objects::swarmkit::Service;
use skep_objects::swarmkit::update_config::{FailureAction, UpdateOrder};

use super::{Config, Identity, UpdatableSlots, identity, is_outdated, is_task_outdated};
use crate::clock::{Moment, MonotonicTime};
use crate::orchestrator::slot::{self, SlotKey};
use crate::pass::Pass;

/// The progress of one update or rollback of a service. If a call covers only some slots, the state
/// of the others is still valid, since every event of a slot leads to a call with it.
#[derive(Debug)]
pub struct UpdateProgress {
    of: Identity,
    /// The number of slots that were outdated at the start.
    total: usize,
    attempts: BTreeMap<SlotKey, Attempt>,
    /// Tasks of this update that failed.
    failed: BTreeSet<String>,
    /// Outdated slots, except those whose attempt has failed.
    outdated: BTreeSet<SlotKey>,
    /// Outdated slots that have no new task yet.
    waiting: BTreeSet<SlotKey>,
    /// Slots whose attempt is in progress.
    at_work: BTreeSet<SlotKey>,
    /// Slots whose attempt is done, with its end, while the delay after it lasts.
    resting: BTreeSet<(MonotonicTime, SlotKey)>,
    /// Slots whose attempt is done, with its end. The update ends when the last one has been
    /// monitored.
    watched: BTreeSet<(MonotonicTime, SlotKey)>,
    /// Slots in progress whose old task has stopped and whose new one finds no node, and since when.
    stranded: BTreeMap<SlotKey, MonotonicTime>,
}

/// The new task that this update created in a slot.
#[derive(Debug)]
struct Attempt {
    task: String,
    /// The attempt is done: the task ran, ended, or was lost for good.
    done: bool,
    since: Option<MonotonicTime>,
    running: Option<MonotonicTime>,
    /// Whether the failure was counted already, because the task ended under an earlier leader.
    judged: bool,
}

impl UpdateProgress {
    /// Whether this is the progress of the service's current update.
    pub fn is_of(&self, service: &Service) -> bool {
        self.of == identity(service)
    }

    fn attempt(&mut self, key: &SlotKey, task: String) {
        let attempt = Attempt {
            task,
            done: false,
            since: None,
            running: None,
            judged: false,
        };
        self.attempts.insert(key.clone(), attempt);
        self.at_work.insert(key.clone());
        self.stranded.remove(key);
    }

    /// Ends a slot's attempt. The delay and the monitoring of the new task begin.
    fn finish(&mut self, key: &SlotKey, at: MonotonicTime) {
        self.close(key);
        if let Some(attempt) = self.attempts.get_mut(key) {
            attempt.since = Some(at);
        }
        self.resting.insert((at, key.clone()));
        self.watched.insert((at, key.clone()));
    }

    /// Removes a slot without tasks, for example of a removed node. There is nothing left to
    /// monitor, and a new leader would not know of the slot either.
    fn forget(&mut self, key: &SlotKey) {
        self.close(key);
        let Some(attempt) = self.attempts.remove(key) else {
            return;
        };
        if let Some(since) = attempt.since {
            let place = (since, key.clone());
            self.resting.remove(&place);
            self.watched.remove(&place);
        }
        self.failed.remove(&attempt.task);
        self.total = self.total.saturating_sub(1);
    }

    /// Ends the work on a slot.
    fn close(&mut self, key: &SlotKey) {
        if let Some(attempt) = self.attempts.get_mut(key) {
            attempt.done = true;
        }
        self.at_work.remove(key);
        self.stranded.remove(key);
    }

    /// The number of slots that count against the parallelism. A slot whose new task finds no node
    /// in time does not count, so that it does not block the others. But if more new tasks fail to
    /// find a node than succeed, the new spec fits nowhere. Then all slots count, and the old tasks
    /// keep running.
    fn count_busy_slots(&self, config: &Config, now: Moment) -> usize {
        let is_over =
            |since: &&MonotonicTime| **since + config.placement_timeout() <= now.monotonic;
        let passed_over = self.stranded.values().filter(is_over).count();
        let placed = self.attempts.len() - self.stranded.len();
        let all = self.at_work.len() + self.resting.len();
        if config.order == UpdateOrder::StartFirst || passed_over <= placed.max(1) {
            all - passed_over
        } else {
            all
        }
    }

    #[allow(clippy::cast_precision_loss)] // The ratio is a float for users, too.
    pub(super) fn has_failed_too_often(&self, config: &Config) -> bool {
        if config.is_canary {
            return !self.failed.is_empty();
        }
        config.on_failure != FailureAction::Continue
            && !self.failed.is_empty()
            && self.failed.len() as f32 / self.total.max(1) as f32 > config.max_failure_ratio
    }

    /// One of the tasks that failed.
    pub(super) fn first_failed(&self) -> &str {
        self.failed.first().map_or("", String::as_str)
    }

    /// Records which of these slots are outdated, and which of those have no new task.
    pub(super) fn sort_slots(&mut self, service: &Service, seen: &UpdatableSlots, pass: &Pass<'_>) {
        if seen.all {
            self.outdated.clear();
            self.waiting.clear();
        }
        for (key, tasks) in &seen.slots {
            self.outdated.remove(key);
            self.waiting.remove(key);
            if !is_outdated(service, tasks, pass) {
                continue;
            }
            let has_new = tasks
                .iter()
                .any(|task| slot::is_live(task) && !is_task_outdated(service, task, pass));
            // If a slot's new task failed and is not restarted, the slot keeps its old task.
            let gave_up = !has_new && self.attempts.get(key).is_some_and(|attempt| attempt.done);
            if gave_up {
                continue;
            }
            self.outdated.insert(key.clone());
            if !has_new {
                self.waiting.insert(key.clone());
            }
        }
    }

    /// Whether all slots are updated.
    pub(super) fn is_done(&self) -> bool {
        self.outdated.is_empty() && self.at_work.is_empty()
    }

    /// When the update continues without an event: when a delay ends, or the monitoring after the
    /// last attempt.
    pub(super) fn next_wake(&self, config: &Config, now: Moment) -> Option<MonotonicTime> {
        if !self.outdated.is_empty() {
            let rested = self.resting.first().map(|(done, _)| *done + config.delay);
            let stranded = self
                .stranded
                .values()
                .map(|since| *since + config.placement_timeout());
            let times = stranded.chain(rested);
            return times.filter(|at| *at > now.monotonic).min();
        }
        let watch = if config.delay >= config.monitor {
            config.delay + Duration::from_secs(1)
        } else {
            config.monitor
        };
        let last = self.watched.last();
        last.map(|(since, _)| *since + watch)
            .filter(|at| *at > now.monotonic)
    }
}
