//! Reconciles single slots of a service.
//!
//! Once a whole service was reconciled, an event of a task concerns only its slot, and the update
//! or job that counts it. So an event costs the work of one slot, whatever the service's size. If a
//! slot lacks a task that the restart supervisor will not replace, or in any doubt, the whole
//! service is reconciled again.

use std::collections::BTreeSet;

use skep_objects::Text;
use skep_objects::swarmkit::{Service, Task, TaskState};
use skep_store::TxError;

use super::hold::Hold;
use super::service::Mode;
use super::slot::{self, SlotKey, Tasks};
use super::update::{self, UpdatableSlots};
use super::{Orchestrator, drain, global, jobs};
use crate::pass::Pass;

/// A slot independent of the service's mode: its number and an empty node id, or 0 and the node id.
pub(super) type TaskSlot = (u64, Text);

/// What to reconcile when a timer expires.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TimerTarget {
    /// The whole service.
    Whole,
    /// The service's update.
    Update,
    Slot(TaskSlot),
}

/// Events of a service since it was last reconciled.
#[derive(Debug, Default)]
pub(super) struct Mark {
    /// The service itself changed.
    pub(super) changed: bool,
    /// The whole service must be reconciled, not single slots.
    whole: bool,
    slots: BTreeSet<TaskSlot>,
}

impl Mark {
    pub(super) fn add_whole(&mut self, changed: bool) {
        self.changed |= changed;
        self.whole = true;
        self.slots.clear();
    }

    pub(super) fn add_slot(&mut self, place: TaskSlot) {
        if !self.whole {
            self.slots.insert(place);
        }
    }

    pub(super) fn add(&mut self, other: Self) {
        if other.whole {
            self.add_whole(other.changed);
        } else if !self.whole {
            self.slots.extend(other.slots);
        }
    }
}

pub(super) fn task_slot(task: &Task) -> TaskSlot {
    let node = if task.slot == 0 {
        task.node_id.clone()
    } else {
        Text::default()
    };
    (task.slot, node)
}

fn slot_key((number, node): &TaskSlot, mode: Mode) -> SlotKey {
    if mode.is_global() {
        SlotKey::Node(node.clone())
    } else {
        SlotKey::Number(*number)
    }
}

impl Orchestrator {
    /// Records that the whole service was reconciled. From now on its events need only their slots,
    /// unless there is work left for other slots.
    pub(super) fn note_reconciled(&mut self, id: &str) {
        if self.is_moving(id) || self.marked.contains_key(id) {
            self.reconciled.remove(id);
        } else {
            self.reconciled.insert(id.to_owned());
        }
    }

    /// Reconciles the marked slots. Returns false if the whole service must be reconciled instead.
    pub(super) fn reconcile_slots(
        &mut self,
        id: &str,
        mark: &Mark,
        pass: &mut Pass<'_>,
    ) -> Result<bool, TxError> {
        if mark.whole || !self.reconciled.contains(id) || Hold::is_on(pass.tx, id) {
            return Ok(false);
        }
        let Some(service) = pass.tx.service(id).cloned() else {
            return Ok(false);
        };
        let progress = self.updates.get(id);
        if service.pending_delete || progress.is_some_and(|progress| !progress.is_of(&service)) {
            return Ok(false);
        }
        let (mode, is_updating) = (Mode::of(&service), progress.is_some());
        let mut slots = Vec::new();
        for place in &mark.slots {
            let key = slot_key(place, mode);
            let tasks = slot::tasks_at(pass.tx, id, &key);
            if tasks
                .iter()
                .any(|task| drain::waits_for_replacement(&service, task, pass.tx))
            {
                return Ok(false);
            }
            self.replace_stopped(&service, mode, tasks, pass)?;
            let tasks = slot::tasks_at(pass.tx, id, &key);
            self.start_ready(&service, mode, &tasks, pass)?;
            let Some(current) = current(&service, mode, &key, &tasks, pass)? else {
                return Ok(false);
            };
            if !is_updating
                && !update::is_paused(&service)
                && update::is_outdated(&service, &current, pass)
            {
                return Ok(false);
            }
            slots.push((key, current));
        }
        if is_updating {
            let seen = UpdatableSlots { slots, all: false };
            self.update(&service, mode, &seen, pass)?;
        } else if mode.is_job() {
            return self.resume_job(&service, mode, &slots, pass);
        }
        Ok(true)
    }

    /// Resumes a replicated job after events in these slots.
    fn resume_job(
        &mut self,
        service: &Service,
        mode: Mode,
        slots: &[(SlotKey, Tasks)],
        pass: &mut Pass<'_>,
    ) -> Result<bool, TxError> {
        let Mode::ReplicatedJob { .. } = mode else {
            return Ok(true);
        };
        let Some(job) = self.jobs.get_mut(&service.id) else {
            return Ok(false);
        };
        for (key, _) in slots {
            let tasks = slot::tasks_at(pass.tx, &service.id, key);
            job.note(service, mode, key, tasks, pass.tx);
        }
        job.fill(service, mode, pass)?;
        Ok(true)
    }
}

/// Creates and stops tasks of a slot. Returns the tasks that an update may replace. None if the
/// slot lacks a task and was not given up, so that the whole service must be reconciled.
fn current(
    service: &Service,
    mode: Mode,
    key: &SlotKey,
    tasks: &Tasks,
    pass: &mut Pass<'_>,
) -> Result<Option<Tasks>, TxError> {
    match mode {
        Mode::Replicated { replicas } => {
            let current = slot::updatable(tasks, service, mode);
            let is_there = !current.is_empty() || replicas == 0 || was_given_up(tasks);
            Ok(is_there.then_some(current))
        }
        Mode::Global => global::reconcile_slot(pass, service, key, tasks).map(Some),
        Mode::ReplicatedJob { .. } => Ok(Some(Tasks::new())),
        Mode::GlobalJob => {
            jobs::reconcile_slot(pass, service, key, tasks)?;
            Ok(Some(Tasks::new()))
        }
    }
}

/// Whether the slot was removed when the service was scaled down.
fn was_given_up(tasks: &Tasks) -> bool {
    tasks
        .last()
        .is_some_and(|newest| newest.wanted_state() == TaskState::Remove)
}
