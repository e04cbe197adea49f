//! Records what happened to the new tasks of an update.

use std::sync::Arc;

use skep_objects::swarmkit::{Service, TaskState};

use super::{Attempt, UpdateProgress};
use crate::orchestrator::restart;
use crate::orchestrator::service;
use crate::orchestrator::slot::{self, SlotKey};
use crate::orchestrator::update::trace::{reached_at, successor};
use crate::orchestrator::update::{Config, UpdatableSlots};
use crate::pass::Pass;

impl UpdateProgress {
    /// Records what happened to the new tasks in these slots.
    pub(crate) fn note_results(
        &mut self,
        service: &Service,
        seen: &UpdatableSlots,
        outdated: usize,
        pass: &Pass<'_>,
        config: &Config,
    ) {
        self.total = self.total.max(outdated);
        if seen.all {
            let keys: Vec<SlotKey> = self.attempts.keys().cloned().collect();
            for key in keys {
                self.note_slot(service, &key, pass, config);
            }
        } else {
            for (key, _) in &seen.slots {
                self.note_slot(service, key, pass, config);
            }
        }
    }

    fn note_slot(&mut self, service: &Service, key: &SlotKey, pass: &Pass<'_>, config: &Config) {
        let now = pass.now.monotonic;
        let Some(attempt) = self.attempts.get(key) else {
            return;
        };
        if pass.tx.task(&attempt.task).is_none()
            && slot::tasks_at(pass.tx, &service.id, key).is_empty()
        {
            self.forget(key);
            return;
        }
        if attempt.is_lost(pass) {
            match successor(service, key, pass) {
                // The task lost its node before it ran, so its replacement counts instead.
                Some(next) => self.attempt(key, next),
                None if attempt.is_beyond_reach(pass) => match pass.tx.task(&attempt.task) {
                    Some(task) => self.finish(key, reached_at(task, pass.now)),
                    // The task was deleted with its node. There is nothing left to monitor.
                    None => self.close(key),
                },
                None => {}
            }
        }
        let Some(attempt) = self.attempts.get_mut(key) else {
            return;
        };
        let Some(task) = pass.tx.task(&attempt.task) else {
            return;
        };
        let state = task.observed_state();
        if state == TaskState::Running {
            attempt.running.get_or_insert(now);
        }
        // A task that was told to stop did not fail.
        let failed = slot::ended_by_itself(task) || (state.is_terminal() && task.wants_to_run());
        let early = attempt
            .running
            .is_none_or(|since| now <= since + config.monitor);
        let counts = config.is_canary || early && !attempt.judged;
        if failed && counts && !slot::has_succeeded(task) {
            self.failed.insert(task.id.clone());
        }
        if !attempt.done && state >= TaskState::Running {
            self.finish(key, now);
        }
        if !self.at_work.contains(key) || !slot::is_unplaceable(task) {
            self.stranded.remove(key);
            return;
        }
        // Until the old task has stopped, the new one has no room.
        let tasks = slot::tasks_at(pass.tx, &service.id, key);
        if restart::old_tasks_stopped(&tasks, &task.id, pass.tx) {
            self.stranded.entry(key.clone()).or_insert(now);
        }
    }
}

impl Attempt {
    /// Whether the task was stopped or deleted before it ran.
    fn is_lost(&self, pass: &Pass<'_>) -> bool {
        let task = pass.tx.task(&self.task);
        !self.done && task.is_none_or(|task| !slot::is_live(task) && !slot::ended_by_itself(task))
    }

    /// Whether no report about the task is expected, at least not soon.
    fn is_beyond_reach(&self, pass: &Pass<'_>) -> bool {
        let Some(task) = pass.tx.task(&self.task) else {
            return true;
        };
        let node = pass.tx.node(&task.node_id).map(Arc::as_ref);
        slot::is_over(task) || node.is_none_or(service::is_down)
    }
}
