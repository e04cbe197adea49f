//! The data mover. When a drain or a constraint sends a slot to another node, its volumes go with it.
//!
//! It runs before the stages that would stop the slot's task. They leave a task alone while its data has a move.

mod group;
pub mod requests;
mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use skep_objects::swarmkit::{Service, Task, TaskState};
use skep_store::records::{NamedRecord as _, Record as _};
use skep_store::{Event, Object, TxError, View};

use self::group::{Group, is_excluded};
use super::{service, slot};
use crate::clock::{Moment, MonotonicTime};
use crate::data_location::claim::{Claim, has_never_run};
use crate::data_location::data_move::DataMove;
use crate::data_location::search::{learn, note_rejection};
use crate::data_location::slot::DataSlot;
use crate::node_change::affects_tasks;
use crate::pass::{Pass, Stage};

/// Service ids and slot numbers.
type Slots = BTreeSet<(String, u64)>;

/// The data mover's stage.
#[derive(Debug, Default)]
pub struct DataMover {
    /// To be checked.
    marked: Slots,
    /// The slots to check when a node changes.
    by_node: BTreeMap<String, Slots>,
    /// Those that no node accepts, to check when any node changes.
    without_node: Slots,
    /// The slots of tasks that could not start, by task.
    rejected: BTreeMap<String, DataSlot>,
    /// The nodes that have moves, with the time at which to advance these.
    sources: BTreeMap<String, Option<MonotonicTime>>,
}

impl DataMover {
    fn mark(&mut self, slots: impl IntoIterator<Item = DataSlot>) {
        let keys = slots
            .into_iter()
            .map(|it| (it.service.id.clone(), it.number));
        self.marked.extend(keys);
    }

    fn wake_all_moves(&mut self) {
        self.sources
            .values_mut()
            .for_each(|it| *it = Some(Duration::ZERO));
    }

    /// Begins a move if the slot has to leave the node with its data.
    fn check(&mut self, key: &(String, u64), pass: &mut Pass<'_>) -> Result<(), TxError> {
        let service = pass.tx.service(&key.0);
        let Some(data) = service.and_then(|it| DataSlot::of_service(pass.tx, it, key.1)) else {
            return Ok(());
        };
        if let Some(task) = last_assigned(pass.tx, &data)
            && let Some(used) = DataSlot::of_task(pass.tx, &task)
        {
            learn(pass.tx, &used, &task)?;
        }
        let Some((_, claim)) = data.claims(pass.tx)?.into_iter().next() else {
            return Ok(());
        };
        let from = claim.node;
        self.by_node
            .entry(from.clone())
            .or_default()
            .insert(key.clone());
        let is_up = pass.tx.node(&from).is_some_and(|it| !service::is_down(it));
        if !is_up
            || !is_excluded(pass.tx, &data, &from)
            || DataMove::of(pass.tx, &data, &from)?.is_some()
        {
            return Ok(());
        }
        let group = Group::of(pass.tx, vec![data], &from)?;
        if !group.must_leave(pass.tx) {
            self.without_node.insert(key.clone());
            return Ok(());
        }
        let target = group.choose_target(pass.tx, "");
        group.new_move(target, pass.tx.now().seconds).put(pass.tx)
    }

    fn advance(&mut self, node: String, pass: &mut Pass<'_>) -> Result<(), TxError> {
        self.sources.remove(&node);
        for moving in DataMove::leaving(pass.tx, &node)? {
            let due = steps::advance(moving, pass)?.map(|due| {
                let left = (due - pass.tx.now().seconds).max(1);
                pass.now.monotonic + Duration::from_secs(left.unsigned_abs())
            });
            let next = self.sources.entry(node.clone()).or_default();
            *next = due.into_iter().chain(*next).min();
        }
        Ok(())
    }
}

impl Stage for DataMover {
    fn name(&self) -> &'static str {
        "data mover"
    }

    fn load(&mut self, view: &View, _now: Moment) {
        *self = Self::default();
        self.mark(view.services().flat_map(|it| DataSlot::all_of(view, it)));
        let moves = DataMove::all(view).flatten();
        self.sources = moves.map(|it| (it.from, Some(Duration::ZERO))).collect();
    }

    fn observe(&mut self, event: &Event, view: &View, _now: Moment) {
        match (event, event.object()) {
            (
                Event::Updated {
                    old: Object::Service(old),
                    ..
                },
                Some(Object::Service(new)),
            ) if old.spec == new.spec => {}
            (
                Event::Updated {
                    old: Object::Node(old),
                    ..
                },
                Some(Object::Node(new)),
            ) if !affects_tasks(old, new) => {}
            (_, Some(Object::Service(service))) => {
                self.mark(DataSlot::all_of(view, service));
                self.wake_all_moves();
            }
            (_, Some(Object::Node(node))) => {
                self.mark(
                    view.tasks_by_node(&node.id)
                        .filter_map(|it| DataSlot::of_task(view, it)),
                );
                self.marked
                    .extend(self.by_node.remove(&node.id).into_iter().flatten());
                self.marked.append(&mut self.without_node);
                self.wake_all_moves();
            }
            (Event::Created(_), Some(Object::Task(task))) => {
                self.mark(DataSlot::of_task(view, task))
            }
            (_, Some(Object::Task(task))) => {
                if task.has_stopped() && has_never_run(task) {
                    self.rejected
                        .extend(DataSlot::of_task(view, task).map(|it| (task.id.clone(), it)));
                }
                if let Some(due) = self.sources.get_mut(task.node_id.as_str()) {
                    *due = Some(Duration::ZERO);
                }
            }
            _ => {
                if let Some(Ok(claim)) = Claim::changed_by(event) {
                    self.mark(DataSlot::of_claim(view, &claim));
                } else if let Some(Ok(moving)) = DataMove::changed_by(event) {
                    self.marked.extend(moving.slots);
                    self.sources.insert(moving.from, Some(Duration::ZERO));
                }
            }
        }
    }

    fn plan(&mut self, pass: &mut Pass<'_>) -> Result<(), TxError> {
        // The tasks that an unreadable record is about wait, and the doctor reports it.
        let skip_unreadable = |result| match result {
            Err(TxError::Unreadable(_)) => Ok(()),
            other => other,
        };
        while !self.rejected.is_empty()
            && !pass.is_full()
            && let Some((task, data)) = self.rejected.pop_first()
        {
            skip_unreadable(note_rejection(pass.tx, &data, &task))?;
        }
        while !self.marked.is_empty()
            && !pass.is_full()
            && let Some(key) = self.marked.pop_first()
        {
            skip_unreadable(self.check(&key, pass))?;
        }
        let due = self
            .sources
            .iter()
            .filter(|(_, due)| due.is_some_and(|it| it <= pass.now.monotonic));
        for node in due.map(|it| it.0.clone()).collect::<Vec<_>>() {
            if !pass.is_full() {
                skip_unreadable(self.advance(node, pass))?;
            }
        }
        if let Some(next) = self.sources.values().flatten().min() {
            pass.wake_at(*next);
        }
        Ok(())
    }
}

fn last_assigned(view: &View, data: &DataSlot) -> Option<Arc<Task>> {
    let tasks = slot::by_age(data.tasks(view)).into_iter();
    let assigned =
        tasks.filter(|it| it.observed_state() >= TaskState::Assigned && !has_never_run(it));
    let last = assigned.max_by_key(|it| slot::is_live(it));
    last.filter(|it| view.node(&it.node_id).is_some())
}

/// Why an update waits: its constraints exclude a node that still has the data. Also whether that move has failed.
pub fn update_blocker(view: &View, service: &Service) -> Option<(String, bool)> {
    let spec = service::task_spec(service);
    let moves = DataMove::all(view).flatten().filter(|it| {
        it.phase != skep_objects::volume_moves::Phase::Committed
            && it.slots.iter().any(|(id, _)| *id == service.id)
            && view
                .node(&it.from)
                .is_some_and(|it| !service::meets_constraints(it, &spec))
    });
    let worst = moves.max_by_key(DataMove::has_failed)?;
    Some((worst.status(view), worst.has_failed()))
}
