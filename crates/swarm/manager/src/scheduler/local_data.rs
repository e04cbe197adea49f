//! Assigns tasks to the nodes that have their local data, or lets them wait for these.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use skep_lease::replica_set::mounts;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{Node, Task};
use skep_store::records::Record as _;
use skep_store::{Event, Object, TxError, View};

use super::assign::ASSIGNED;
use super::filter::{Refusal, Refusals, Requirements};
use super::groups::with_problem;
use super::{GroupKey, Scheduler, requirements};
use crate::clock::MonotonicTime;
use crate::data_location::claim::{Claim, has_never_run};
use crate::data_location::data_move::DataMove;
use crate::data_location::inventory::{Inventory, NodeVolume, PathSearch};
use crate::data_location::names::{describe, hostname};
use crate::data_location::placement::{Decision, decide};
use crate::data_location::slot::DataSlot;
use crate::pass::Pass;
use crate::transitions;
use crate::transitions::is_live;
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
        let mut free = Vec::new();
        for id in tasks {
            let Some(task) = pass.tx.task(&id).cloned() else {
                continue;
            };
            let Some(slot) = DataSlot::of_task(pass.tx, &task) else {
                free.push(id);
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
        if mounts(task.spec.as_deref())
            .iter()
            .any(|it| named(pass.tx, &it.source).is_some())
        {
            return slot.claims(pass.tx).map(|_| false).map_err(Into::into);
        }
        let mut needs = Requirements {
            volumes: self.preassigned_choices(task, pass.tx),
            ..requirements(task)
        };
        let is_allowed = |node: &Node| needs.kind.meets_constraints(node);
        let (node, required) = match decide(pass.tx, slot, task, &is_allowed, pass.now)? {
            Decision::Anywhere => return Ok(false),
            Decision::Wait(why, time) => {
                let due = (time != Duration::MAX).then(|| pass.now.monotonic + time);
                self.data_waiters.deadline =
                    due.into_iter().chain(self.data_waiters.deadline).min();
                return self.wait(task, "", &why, pass);
            }
            Decision::Prefer(node) => (node, None),
            Decision::Require {
                node,
                source,
                is_leaving,
            } => (node, Some((source, is_leaving))),
        };
        let service = self.cluster.service_index(&task.service_id);
        let found = self.cluster.node_index(&node);
        let Some((at, state)) = found.and_then(|at| Some((at, self.cluster.node(at)?))) else {
            return Ok(required.is_some() && self.wait(task, "", "", pass)?);
        };
        let here = self.cluster.tasks_of(service, at);
        let earlier = || slot.tasks(pass.tx).filter(|it| it.node_id == *node);
        let Some((source, is_leaving)) = required else {
            let placed = slot.tasks(pass.tx).filter(|it| !it.node_id.is_empty());
            let last = placed.max_by_key(|it| {
                it.meta
                    .as_ref()
                    .and_then(|it| it.created_at)
                    .map(|it| (it.seconds, it.nanos))
            });
            let was_rejected =
                last.is_some_and(|it| it.node_id == *node && it.has_stopped() && has_never_run(it));
            let gains_room = earlier().any(|it| !is_live(it) && !it.has_stopped());
            return match needs.refusal(state, here) {
                None if !was_rejected => {
                    self.assign(task, at, needs, ASSIGNED, pass).map(|()| true)
                }
                Some(_) if gains_room && needs.kind.accepts(&state.node) => {
                    self.wait(task, &node, "", pass)
                }
                _ => Ok(false),
            };
        };
        if is_leaving && earlier().next().is_some() {
            needs.kind.drop_constraints();
        }
        // A paused node keeps the slots that it has.
        let spec = state.node.spec.as_ref();
        let is_closed =
            !is_leaving && spec.is_some_and(|it| it.availability() == Availability::Drain);
        let refusal = is_closed.then_some(Refusal::NotReady);
        let refusal = refusal
            .or(needs.kind.refusal(&state.node))
            .or(needs.refusal_by_others(state, here));
        let Some(refusal) = refusal else {
            return self.assign(task, at, needs, ASSIGNED, pass).map(|()| true);
        };
        let why = match DataMove::of(pass.tx, slot, &node)? {
            Some(moving) => moving.status(pass.tx),
            None => {
                let mut refusals = Refusals::of(&needs);
                refusals.add(refusal);
                let text = with_problem(refusals.no_suitable_node(), needs.volumes.as_deref());
                format!(
                    "{text}: {} is on {}",
                    describe(&source),
                    hostname(pass.tx, &node)
                )
            }
        };
        self.wait(task, &node, &why, pass)
    }

    fn wait(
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
            Claim::KIND,
            DataMove::KIND,
            Inventory::KIND,
            NodeVolume::KIND,
            PathSearch::KIND,
        ];
        let woken = match event.object() {
            _ if self.data_waiters.by_node.is_empty() => return,
            Some(Object::Task(task)) if !task.node_id.is_empty() => {
                self.data_waiters.by_node.remove(task.node_id.as_str())
            }
            Some(Object::Resource(it)) if kinds.contains(&&*it.kind) => {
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
