//! Replaces outdated tasks, as many at a time as the update allows.

use std::time::Duration;

use skep_objects::bound_ports;
use skep_objects::swarmkit::update_config::UpdateOrder;
use skep_objects::swarmkit::{Service, Task, TaskState};
use skep_store::{TxError, View};

use super::UpdateProgress;
use crate::data_location::mounts::DataUse;
use crate::data_location::slot::DataSlot;
use crate::orchestrator::restart::{self, StartWindow};
use crate::orchestrator::room::has_room;
use crate::orchestrator::service::{self, Mode};
use crate::orchestrator::slot::{self, SlotKey, Tasks};
use crate::orchestrator::update::trace::newest_of;
use crate::orchestrator::update::{Config, UpdatableSlots, is_outdated, is_task_outdated};
use crate::pass::Pass;
use crate::scheduler::requirements;

impl UpdateProgress {
    /// Stops tasks that are no longer needed in slots with a new task.
    pub(crate) fn stop_old_tasks(
        &mut self,
        service: &Service,
        seen: &UpdatableSlots,
        pass: &mut Pass<'_>,
        config: &Config,
    ) -> Result<(), TxError> {
        for (key, tasks) in &seen.slots {
            if !self.outdated.contains(key) || self.waiting.contains(key) {
                continue;
            }
            if pass.is_full_for_tasks() {
                break;
            }
            let (clean, old): (Tasks, Tasks) = tasks
                .iter()
                .filter(|task| slot::is_live(task))
                .cloned()
                .partition(|task| !is_task_outdated(service, task, pass));
            let Some(new) = newest_of(&clean) else {
                continue;
            };
            if !self.attempts.contains_key(key) {
                self.attempt(key, new.id.clone());
            }
            let keeps_old = config.is_canary
                || config.order == UpdateOrder::StartFirst
                    && new.observed_state() != TaskState::Running;
            let surplus = clean.iter().filter(|task| task.id != new.id);
            // Old tasks that do not run are useless, and may occupy the room that the new one
            // needs.
            let old = old
                .iter()
                .filter(|task| !keeps_old || task.observed_state() < TaskState::Running);
            for task in surplus.chain(old) {
                restart::stop(pass, &task.id)?;
            }
        }
        Ok(())
    }

    /// Starts attempts in waiting slots, as many as the parallelism allows. Returns the new tasks
    /// that wait to start.
    pub(crate) fn start_attempts(
        &mut self,
        service: &Service,
        mode: Mode,
        pass: &mut Pass<'_>,
        config: &Config,
    ) -> Result<Vec<(String, StartWindow)>, TxError> {
        while let Some((done, _)) = self.resting.first()
            && *done + config.delay <= pass.now.monotonic
        {
            self.resting.pop_first();
        }
        let mut started = Vec::new();
        while self.count_busy_slots(config, pass.now) < config.parallelism
            && !(self.waiting.is_empty() || pass.is_full_for_tasks())
            && let Some(key) = self.waiting.pop_first()
        {
            let tasks = slot::tasks_at(pass.tx, &service.id, &key);
            let tasks = slot::updatable(&tasks, service, mode);
            if !is_outdated(service, &tasks, pass) {
                self.outdated.remove(&key);
                continue;
            }
            started.extend(self.replace_tasks(service, mode, &key, &tasks, pass, config)?);
        }
        Ok(started)
    }

    fn replace_tasks(
        &mut self,
        service: &Service,
        mode: Mode,
        key: &SlotKey,
        tasks: &Tasks,
        pass: &mut Pass<'_>,
        config: &Config,
    ) -> Result<Option<(String, StartWindow)>, TxError> {
        let old: Tasks = tasks
            .iter()
            .filter(|task| slot::is_live(task))
            .cloned()
            .collect();
        if config.order == UpdateOrder::StartFirst && !old.is_empty() {
            let task = service::new_task(service, key, TaskState::Running, pass.tx, pass.now);
            if config.is_canary || !old.iter().any(|old| is_in_the_way(old, &task, pass.tx)) {
                self.attempt(key, pass.tx.create_task(task)?.id.clone());
                return Ok(None);
            }
        }
        for task in &old {
            restart::stop(pass, &task.id)?;
        }
        let (id, waits) = restart::replace(pass, service, key, mode, Duration::ZERO)?;
        self.attempt(key, id.clone());
        Ok(waits.map(|start| (id, start)))
    }
}

/// Whether the new task needs the old one's node for its data or bound ports, and has no room beside it, as with a host port.
fn is_in_the_way(old: &Task, new: &Task, view: &View) -> bool {
    let data = DataSlot::of_task(view, new);
    // On another node, the task would get an empty one.
    let is_needed = |data: &DataUse| data.is_data() || data.is_created;
    let needs_node = data.is_some_and(|slot| slot.uses.iter().any(is_needed))
        || !bound_ports::of(new.spec.as_deref()).is_empty();
    let Some(node) = view.node(&old.node_id).filter(|_| needs_node) else {
        return false;
    };
    // The new task has no ports yet.
    let mut needs = requirements(new);
    needs.demand.host_ports = requirements(old).demand.host_ports;
    needs.kind.accepts(node) && !has_room(node, old, &needs, view)
}
