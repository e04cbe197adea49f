//! Moves the tasks of a `start-first` service off a drained node as an update would: with its parallelism and
//! delay, each new task before the old one stops.
//!
//! A drain has to end. So the old task also stops if the new one fails, finds no node or takes too long.

use std::collections::HashMap;
use std::time::Duration;

use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::update_config::UpdateOrder;
use skep_objects::swarmkit::{Service, Task, TaskState, UpdateConfig};
use skep_objects::timestamp::duration;
use skep_store::{TxError, View};

use super::rebalance::ActiveMoves;
use super::service::{self, Mode};
use super::{restart, slot, update};
use crate::clock::MonotonicTime;
use crate::data_location::data_move::DataMove;
use crate::data_location::slot::{DataSlot, single_writer_source};
use crate::pass::Pass;
use crate::scheduler::cluster_mounts;

/// How long the old task waits for the new one to run.
const START_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// The services whose tasks are being moved, with the earliest time for the next move.
#[derive(Debug, Default)]
pub struct Drains(HashMap<String, MonotonicTime>);

fn start_first(service: &Service) -> Option<&UpdateConfig> {
    let config = service.spec.as_ref()?.update.as_ref()?;
    let is_replicated = matches!(Mode::of(service), Mode::Replicated { .. });
    (is_replicated && config.order() == UpdateOrder::StartFirst).then_some(config)
}

/// Whether the task keeps running on its drained node until another one runs in its slot.
pub fn waits_for_replacement(service: &Service, task: &Task, view: &View) -> bool {
    let node = view.node(&task.node_id);
    start_first(service).is_some()
        && node.is_some_and(|it| {
            service::availability(it) == Availability::Drain && !service::is_down(it)
        })
        && is_movable(service, task, view)
}

fn is_movable(service: &Service, task: &Task, view: &View) -> bool {
    slot::is_live(task)
        && task.observed_state() == TaskState::Running
        && !update::is_in_progress(service)
        && !service::is_dirty(view, service, task)
        // The second task could not have these volumes.
        && cluster_mounts(task, view).is_empty()
        && !DataSlot::of_task(view, task).is_some_and(|slot| slot.has_data())
        && !DataMove::keeps(view, task)
        // Its host path may be on shared storage.
        && single_writer_source(view, service).is_none()
}

impl Drains {
    /// Whether the service waits for a task to run.
    pub fn watches(&self, service: &str) -> bool {
        self.0.contains_key(service)
    }

    pub fn forget(&mut self, service: &str) {
        self.0.remove(service);
    }

    /// Ends the moves that are over and starts others. Returns the slots that are being moved or wait for their turn,
    /// with the time at which to call this again.
    pub fn advance(
        &mut self,
        service: &Service,
        pass: &mut Pass<'_>,
    ) -> Result<ActiveMoves, TxError> {
        let (now, mode) = (pass.now.monotonic, Mode::of(service));
        let (mut moving, mut waiting) = (ActiveMoves::new(), Vec::new());
        let known = self.0.remove(&service.id);
        let Some(config) = start_first(service) else {
            return Ok(moving);
        };
        let mut next = known.unwrap_or(now);
        for (key, mut tasks) in slot::slots(pass.tx, &service.id, mode) {
            tasks.retain(|task| slot::is_live(task));
            let must_leave = |task| waits_for_replacement(service, task, pass.tx);
            match &tasks[..] {
                [old] if must_leave(old) => waiting.push(key),
                // A move goes on if the node is made active again.
                [old, new]
                    if must_leave(old) || known.is_some() && is_movable(service, old, pass.tx) =>
                {
                    let created = new.meta.as_ref().and_then(|meta| meta.created_at.as_ref());
                    let age = created.map_or(Duration::ZERO, |at| pass.now.since(at));
                    let has_failed =
                        new.has_stopped() || slot::is_unplaceable(new) || age >= START_TIMEOUT;
                    if has_failed || new.observed_state() == TaskState::Running {
                        let needless = if has_failed && !must_leave(old) {
                            new
                        } else {
                            old
                        };
                        restart::stop(pass, &needless.id)?;
                        next = now + config.delay.as_ref().map_or(Duration::ZERO, duration);
                    } else {
                        moving.insert(key, now + (START_TIMEOUT - age));
                    }
                }
                _ => {}
            }
        }
        let mut free = match config.parallelism {
            0 => usize::MAX,
            most => usize::try_from(most)
                .unwrap_or(usize::MAX)
                .saturating_sub(moving.len()),
        };
        for key in waiting {
            if free > 0 && next <= now && !pass.is_full_for_tasks() {
                free -= 1;
                let new = service::new_task(service, &key, TaskState::Running, pass.tx, pass.now);
                pass.tx.create_task(new)?;
            }
            moving.insert(
                key,
                if next > now {
                    next
                } else {
                    now + START_TIMEOUT
                },
            );
        }
        if !moving.is_empty() {
            self.0.insert(service.id.clone(), next);
        }
        Ok(moving)
    }
}
