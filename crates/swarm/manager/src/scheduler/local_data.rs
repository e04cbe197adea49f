//! Assigns tasks to the nodes that have their local data or bound ports, or lets them wait for these.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use skep_lease::replica_set::mounts;
use skep_objects::bound_ports;
use skep_objects::problems::VOLUME_IN_USE;
use skep_objects::project_files;
use skep_objects::project_snapshot::ProjectSnapshot;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{Node, ProjectFilesState, Task, TaskState};
use skep_store::records::Record as _;
use skep_store::{Event, Object, TxError, View};
use skep_template::task::service_name;

use super::assign::ASSIGNED;
use super::data_groups::node_for_group;
use super::filter::{Refusal, Refusals, Requirements};
use super::groups::with_problem;
use super::nodes::{NodeIndex, NodeState};
use super::stacks::StackRecord;
use super::{GroupKey, Scheduler, group_key, requirements};
use crate::clock::MonotonicTime;
use crate::data_location::claim::{Claim, has_never_run};
use crate::data_location::data_move::DataMove;
use crate::data_location::inventory::{Inventory, NodeVolume, PathSearch};
use crate::data_location::names::{describe, hostname};
use crate::data_location::placement::{Decision, Required, decide, last_placed};
use crate::data_location::slot::DataSlot;
use crate::pass::Pass;
use crate::transitions::{self, is_live};
use crate::volumes::replicated::named;

/// The tasks that wait for their data. They are in no group, so that the other slots of their service go on.
#[derive(Debug, Default)]
pub(super) struct DataWaiters {
    /// By the node on which they need room, or else by an empty id.
    by_node: BTreeMap<String, BTreeSet<String>>,
    deadline: Option<MonotonicTime>,
}

impl Scheduler {
    /// Returns the tasks that their data does not bind to a node.
    pub(super) fn place_by_data(
        &mut self,
        key: &GroupKey,
        tasks: Vec<String>,
        pass: &mut Pass<'_>,
    ) -> Result<Vec<String>, TxError> {
        if let Some(first) = tasks.first().and_then(|id| pass.tx.task(id)).cloned() {
            super::projects::renew_home(pass.tx, &first)?;
        }
        let mut free = Vec::new();
        for id in tasks {
            let Some(task) = pass.tx.task(&id).cloned() else {
                continue;
            };
            let Some(slot) = DataSlot::of_task(pass.tx, &task) else {
                if self.place_without_data(&task, false, pass)? {
                    self.forget(key, &task);
                } else {
                    free.push(id);
                }
                continue;
            };
            let is_handled = match self.place_at_data(&slot, &task, pass) {
                Err(TxError::Unreadable(error)) => {
                    self.wait(&task, "", &error.to_string(), pass)?
                }
                other => other?,
            };
            if is_handled {
                self.forget(key, &task);
            } else {
                free.push(id);
            }
            // The other tasks follow the first one.
            let chooses_for_all = !is_handled && slot.uses.iter().any(|it| it.is_shared);
            if chooses_for_all || pass.is_full() {
                break;
            }
        }
        Ok(free)
    }

    /// Returns whether the task is assigned or waits.
    fn place_at_data(
        &mut self,
        slot: &DataSlot,
        task: &Task,
        pass: &mut Pass<'_>,
    ) -> Result<bool, TxError> {
        if has_replicated_volume(pass.tx, task) {
            return slot.claims(pass.tx).map(|_| false).map_err(Into::into);
        }
        let needs = Requirements {
            volumes: self.preassigned_choices(task, pass.tx),
            ..requirements(task)
        };
        let is_allowed = |node: &Node| needs.kind.meets_constraints(node);
        let is_in_group = slot.uses.iter().any(|data| data.is_shared);
        let mut decision = decide(pass.tx, slot, task, &is_allowed, pass.now)?;
        if decision == Decision::Anywhere {
            decision = node_for_group(pass.tx, slot)?.map_or(decision, Decision::Try);
        }
        match decision {
            Decision::Anywhere => self.place_without_data(task, is_in_group, pass),
            Decision::Wait(why, time) => {
                let due = (time != Duration::MAX).then(|| pass.now.monotonic + time);
                self.data_waiters.deadline =
                    due.into_iter().chain(self.data_waiters.deadline).min();
                self.wait(task, "", &why, pass)
            }
            Decision::Try(node) if was_rejected(slot.tasks(pass.tx), &node) => Ok(false),
            Decision::Try(node) | Decision::Prefer(node) => Ok(self
                .prefer(task, &node, needs, pass)?
                || self.place_in_project(task, is_in_group, pass)?),
            Decision::Avoid(node) => {
                let (service, version) = group_key(task);
                self.cluster
                    .mark_faulty(&service, version, &node, pass.now.monotonic);
                Ok(false)
            }
            Decision::Require(required) => self.require(slot, task, &required, needs, pass),
        }
    }

    fn place_without_data(
        &mut self,
        task: &Task,
        is_in_group: bool,
        pass: &mut Pass<'_>,
    ) -> Result<bool, TxError> {
        if has_replicated_volume(pass.tx, task) {
            return Ok(false);
        }
        Ok(self.place_at_last_node(task, pass)?
            || self.place_in_project(task, is_in_group, pass)?)
    }

    /// A slot prefers the node on which it last ran if a program there may use its bound port, or for a snapshot of its files.
    fn place_at_last_node(&mut self, task: &Task, pass: &mut Pass<'_>) -> Result<bool, TxError> {
        let stays =
            !bound_ports::of(task.spec.as_deref()).is_empty() || needs_snapshot(pass.tx, task);
        if !stays {
            return Ok(false);
        }
        let earlier = Vec::from_iter(pass.tx.tasks_by_slot(&task.service_id, task.slot).cloned());
        let have_run = || earlier.iter().filter(|it| !has_never_run(it));
        let last = last_placed(have_run().filter(|it| had_snapshot_for(it, task)))
            .or_else(|| last_placed(have_run()));
        // A rollback returns to the node that has rejected the update.
        let alike = earlier.iter().filter(|it| it.spec == task.spec);
        let Some(last) = last.filter(|it| !was_rejected(alike, &it.node_id)) else {
            return Ok(false);
        };
        let needs = Requirements {
            volumes: self.preassigned_choices(task, pass.tx),
            ..requirements(task)
        };
        self.prefer(task, &last.node_id, needs, pass)
    }

    /// Also returns how many tasks of the service the node has.
    pub(super) fn state_of(
        &mut self,
        node: &str,
        task: &Task,
    ) -> Option<(NodeIndex, &NodeState, u32)> {
        let (service, at) = (
            self.cluster.service_index(&task.service_id),
            self.cluster.node_index(node)?,
        );
        Some((
            at,
            self.cluster.node(at)?,
            self.cluster.tasks_of(service, at),
        ))
    }

    pub(super) fn prefer(
        &mut self,
        task: &Task,
        node: &str,
        needs: Requirements,
        pass: &mut Pass<'_>,
    ) -> Result<bool, TxError> {
        let found = self.state_of(node, task);
        let Some((at, state, here)) = found.filter(|it| needs.kind.accepts(&it.1.node)) else {
            return Ok(false);
        };
        match needs.refusal_by_others(state, here) {
            None => self.assign_in_turn(task, (node, at), needs, pass),
            Some(_) if has_predecessor(pass.tx, task, node) || self.is_behind(node, pass.tx) => {
                self.wait(task, node, "", pass)
            }
            Some(_) => Ok(false),
        }
    }

    /// A transaction sees the end of a task before its event arrives, which frees its ports and wakes the waiting tasks.
    fn is_behind(&self, node: &str, view: &View) -> bool {
        view.tasks_by_node(node)
            .any(|it| it.has_stopped() && self.cluster.has_claim(&it.id))
    }

    fn require(
        &mut self,
        slot: &DataSlot,
        task: &Task,
        required: &Required,
        mut needs: Requirements,
        pass: &mut Pass<'_>,
    ) -> Result<bool, TxError> {
        let Required {
            node,
            source,
            moving,
            is_kept,
        } = required;
        let Some((at, state, here)) = self.state_of(node, task) else {
            return self.wait(task, "", "", pass);
        };
        if *is_kept && slot.tasks(pass.tx).any(|it| it.node_id == **node) {
            needs.kind.drop_constraints();
        }
        // A paused node keeps the slots that it has.
        let spec = state.node.spec.as_ref();
        let is_closed = !is_kept && spec.is_some_and(|it| it.availability() == Availability::Drain);
        let refusal = is_closed.then_some(Refusal::NotReady);
        let refusal = refusal
            .or(needs.kind.refusal(&state.node))
            .or(needs.refusal_by_others(state, here));
        let Some(refusal) = refusal else {
            return self.assign_in_turn(task, (node, at), needs, pass);
        };
        let why = moving.clone().unwrap_or_else(|| {
            let mut refusals = Refusals::of(&needs);
            refusals.add(refusal);
            let text = with_problem(refusals.no_suitable_node(), needs.volumes.as_deref());
            format!(
                "{text}: {} is on {}",
                describe(source),
                hostname(pass.tx, node)
            )
        });
        self.wait(task, node, &why, pass)
    }

    /// After a quick stop and start, or a new deployment, two databases would open the same files. A task that is only to
    /// get ready is started later by the orchestrator.
    fn assign_in_turn(
        &mut self,
        task: &Task,
        (node, at): (&str, NodeIndex),
        needs: Requirements,
        pass: &mut Pass<'_>,
    ) -> Result<bool, TxError> {
        if task.wanted_state() > TaskState::Ready && has_predecessor(pass.tx, task, node) {
            return self.wait(task, node, &format!("its data {VOLUME_IN_USE}"), pass);
        }
        self.assign(task, at, needs, ASSIGNED, pass).map(|()| true)
    }

    pub(super) fn wait(
        &mut self,
        task: &Task,
        room_on: &str,
        why: &str,
        pass: &mut Pass<'_>,
    ) -> Result<bool, TxError> {
        let waiters = self.data_waiters.by_node.entry(room_on.to_owned());
        waiters.or_default().insert(task.id.clone());
        let now = pass.now;
        if !why.is_empty() {
            pass.tx
                .edit_task(&task.id, |it| transitions::explain(it, why, now))?;
        }
        Ok(true)
    }

    /// Returns the waiting tasks that an event may help to their groups.
    pub(super) fn wake_data_waiters(&mut self, event: &Event, view: &View) {
        let kinds = [
            Claim::name_in,
            DataMove::name_in,
            Inventory::name_in,
            NodeVolume::name_in,
            PathSearch::name_in,
            StackRecord::name_in,
        ];
        let woken = match event.object() {
            _ if self.data_waiters.by_node.is_empty() => return,
            Some(Object::Task(task)) if !task.node_id.is_empty() => {
                self.data_waiters.by_node.remove(task.node_id.as_str())
            }
            _ if kinds.iter().any(|name_in| name_in(event).is_some()) => {
                return self.wake_all_data_waiters(view);
            }
            Some(Object::Node(_) | Object::Service(_) | Object::Cluster(_) | Object::Volume(_)) => {
                return self.wake_all_data_waiters(view);
            }
            _ => None,
        };
        for task in woken.iter().flatten().filter_map(|id| view.task(id)) {
            self.take_task(task);
        }
    }

    fn wake_all_data_waiters(&mut self, view: &View) {
        let all = std::mem::take(&mut self.data_waiters).by_node;
        for task in all.values().flatten().filter_map(|id| view.task(id)) {
            self.take_task(task);
        }
    }

    /// Ends the waits that are due, and requests a pass for the next one.
    pub(super) fn check_data_deadline(&mut self, pass: &mut Pass<'_>) {
        match self.data_waiters.deadline {
            Some(due) if due <= pass.now.monotonic => self.wake_all_data_waiters(pass.tx),
            Some(due) => pass.wake_at(due),
            None => {}
        }
    }
}

fn has_replicated_volume(view: &View, task: &Task) -> bool {
    mounts(task.spec.as_deref())
        .iter()
        .any(|it| named(view, &it.source).is_some())
}

fn snapshot_of(task: &Task) -> Option<ProjectSnapshot> {
    ProjectSnapshot::of_container(task.spec.as_ref()?.container_spec()?)
}

/// Whether the earlier task has taken or restored the snapshot that this one names.
fn had_snapshot_for(earlier: &Task, task: &Task) -> bool {
    project_files::state(earlier) == ProjectFilesState::AsDeployed
        && snapshot_of(earlier)
            .zip(snapshot_of(task))
            .is_some_and(|(had, wanted)| had.id == wanted.id)
}

/// Whether the task, or a rollback of it, restores a snapshot. Only the nodes that ran Docker's deployment have one.
fn needs_snapshot(view: &View, task: &Task) -> bool {
    let Some(snapshot) = snapshot_of(task) else {
        let previous = view
            .service(&task.service_id)
            .and_then(|it| it.previous_spec.as_ref());
        return previous.and_then(ProjectSnapshot::of).is_some();
    };
    // The slot may have left that node, and then fails for lack of the snapshot.
    let has_failed =
        |it: &Arc<Task>| it.spec == task.spec && it.observed_state() == TaskState::Failed;
    snapshot.is_restored
        && !last_placed(view.tasks_by_slot(&task.service_id, task.slot)).is_some_and(has_failed)
}

/// Whether the last of these tasks could not start on the node.
pub(super) fn was_rejected<'a>(tasks: impl Iterator<Item = &'a Arc<Task>>, node: &str) -> bool {
    last_placed(tasks).is_some_and(|it| it.node_id == node && it.has_stopped() && has_never_run(it))
}

/// Whether an earlier task of the slot is still stopping on the node. Its service may have been removed.
fn has_predecessor(view: &View, task: &Task, node: &str) -> bool {
    view.tasks_by_node(node).any(|it| {
        it.slot == task.slot
            && (TaskState::Assigned..=TaskState::Running).contains(&it.observed_state())
            && (!is_live(it) || it.service_id != task.service_id)
            && service_name(it) == service_name(task)
    })
}
