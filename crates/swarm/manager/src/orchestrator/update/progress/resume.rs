//! The progress of an update that an earlier leader left unfinished.

use std::collections::{BTreeMap, BTreeSet};

use skep_objects::swarmkit::{Service, Task, TaskState};
use skep_objects::timestamp::unix_nanos;

use super::UpdateProgress;
use crate::clock::Moment;
use crate::orchestrator::service::Mode;
use crate::orchestrator::slot::{self, SlotKey};
use crate::orchestrator::update::trace::{failed_early, reached_at, status_time, task_of_update};
use crate::orchestrator::update::{Config, identity};
use crate::pass::Pass;

impl UpdateProgress {
    /// The progress of an update that starts, or that an earlier leader left unfinished.
    pub(crate) fn resumed(
        service: &Service,
        mode: Mode,
        outdated: &[&SlotKey],
        config: &Config,
        pass: &Pass<'_>,
    ) -> Self {
        let of = identity(service);
        let mut progress = Self {
            of,
            total: outdated.len(),
            attempts: BTreeMap::new(),
            failed: BTreeSet::new(),
            outdated: BTreeSet::new(),
            waiting: BTreeSet::new(),
            at_work: BTreeSet::new(),
            resting: BTreeSet::new(),
            watched: BTreeSet::new(),
            stranded: BTreeMap::new(),
        };
        let Some(since) = of.1.as_ref().map(unix_nanos) else {
            return progress;
        };
        for (key, tasks) in slot::slots(pass.tx, &service.id, mode) {
            if let Some(first) = task_of_update(service, &tasks, since, pass) {
                progress.resume(&key, first, config, pass.now);
            }
        }
        // Slots with a new task were outdated at the start.
        let rolled = progress.attempts.keys();
        let all: BTreeSet<&SlotKey> = outdated.iter().copied().chain(rolled).collect();
        progress.total = all.len();
        progress
    }

    /// Restores what an earlier leader knew about a slot, as far as the stored times tell.
    fn resume(&mut self, key: &SlotKey, first: &Task, config: &Config, now: Moment) {
        if failed_early(first, config.monitor) {
            self.failed.insert(first.id.clone());
        }
        self.attempt(key, first.id.clone());
        let ran = first.observed_state() == TaskState::Running;
        if !ran && !slot::ended_by_itself(first) {
            return;
        }
        let reached = reached_at(first, now);
        self.finish(key, reached);
        if let Some(attempt) = self.attempts.get_mut(key) {
            attempt.running = ran.then_some(reached);
            let lasted = status_time(first).map(|at| now.since(at));
            attempt.judged = !ran || lasted.is_some_and(|lasted| lasted > config.monitor);
        }
    }
}
