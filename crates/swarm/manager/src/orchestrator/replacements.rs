//! Replaces stopped tasks, and starts the replacements that are due.

use std::sync::Arc;

use skep_objects::swarmkit::{Service, Task, TaskState};
use skep_store::TxError;

use super::down_nodes::Stay;
use super::restart::StartWindow;
use super::service::Mode;
use super::slot::Tasks;
use super::slot_reconciler::TimerTarget;
use super::{
    Orchestrator, down_nodes, drain, global, jobs, restart, service, slot, slot_reconciler,
};
use crate::pass::Pass;

impl Orchestrator {
    /// Passes tasks that stopped or lost their node to the restart supervisor.
    pub(super) fn replace_stopped(
        &mut self,
        service: &Service,
        mode: Mode,
        tasks: Tasks,
        pass: &mut Pass<'_>,
    ) -> Result<(), TxError> {
        for task in tasks.into_iter().filter(|task| slot::is_live(task)) {
            let node = pass.tx.node(&task.node_id).cloned();
            let node = node.as_deref();
            let lost = service::has_lost_node(pass.tx, &task);
            if !task.has_stopped() && !lost {
                continue;
            }
            if lost && self.lets_stay(service, mode, &task, pass) {
                continue;
            }
            if task.observed_state() == TaskState::Complete && mode.is_job() {
                continue;
            }
            if pass.is_full_for_tasks() {
                self.mark(&service.id, false);
                break;
            }
            // If a replacement fails before its start was due, its own replacement waits for that
            // time.
            if !lost
                && task.wanted_state() == TaskState::Ready
                && self.start_of(&task, mode, pass).not_before > pass.now.monotonic
            {
                continue;
            }
            // Unfinished tasks of a job's earlier iteration are not needed any more.
            if mode.is_job() && !jobs::is_current(&task, service) {
                restart::stop(pass, &task.id)?;
                continue;
            }
            // A task of a global service can only be replaced on its own node.
            if mode.is_global() && !global::takes_tasks(node, service) {
                restart::stop(pass, &task.id)?;
                continue;
            }
            self.kept.remove(&task.id);
            let replacement = restart::restart(pass, service, &task, mode)?;
            self.starts.extend(replacement);
            self.starts.remove(&task.id);
        }
        Ok(())
    }

    /// Whether the task stays on its node for now, although that is down or drained.
    fn lets_stay(&mut self, service: &Service, mode: Mode, task: &Task, pass: &Pass<'_>) -> bool {
        let Some(stay) = down_nodes::stay(service, task, pass.tx, pass.now) else {
            return drain::waits_for_replacement(service, task, pass.tx);
        };
        let timer = self
            .kept
            .entry(task.id.clone())
            .or_insert(pass.now.monotonic);
        let (id, slot) = (service.id.clone(), slot_reconciler::task_slot(task));
        match stay {
            Stay::For(time) | Stay::UntilRoomCheck(time) => {
                // A slot that is reconciled often must not collect timers that each set the next one.
                let due = pass.now.monotonic + time;
                if *timer <= pass.now.monotonic || *timer > due {
                    *timer = due;
                    self.timers.insert((due, id, TimerTarget::Slot(slot)));
                }
            }
            Stay::UntilChange if mode.is_global() => {}
            Stay::UntilChange => drop(self.without_node.insert((id, slot))),
        }
        true
    }

    fn start_of(&mut self, task: &Task, mode: Mode, pass: &Pass<'_>) -> StartWindow {
        let start = self.starts.entry(task.id.clone());
        *start.or_insert_with(|| {
            let slot = slot::slot_of(pass.tx, task, mode);
            StartWindow::resumed(task, &slot, pass.now)
        })
    }

    /// Starts the replacements that are due.
    pub(super) fn start_ready(
        &mut self,
        service: &Service,
        mode: Mode,
        tasks: &Tasks,
        pass: &mut Pass<'_>,
    ) -> Result<(), TxError> {
        let waits = |task: &&Arc<Task>| task.wanted_state() == TaskState::Ready;
        for task in tasks.iter().filter(waits) {
            let start = self.start_of(task, mode, pass);
            let tasks = slot::slot_of(pass.tx, task, mode);
            let stopped = restart::old_tasks_stopped(&tasks, &task.id, pass.tx);
            let due = if stopped {
                start.not_before
            } else {
                start.at_last
            };
            if due > pass.now.monotonic {
                let slot = TimerTarget::Slot(slot_reconciler::task_slot(task));
                self.timers.insert((due, service.id.clone(), slot));
                continue;
            }
            self.starts.remove(&task.id);
            restart::raise_desired_state(pass, &task.id, mode.goal())?;
        }
        Ok(())
    }
}
