//! The data mover. When a drain or an update sends a slot to another node, its volumes go with it.
//!
//! It runs before the stages that would stop the slot's task. They leave a task alone while its data has a move.

mod exclusion;
mod group;
mod no_copy;
pub mod places;
pub mod requests;
mod steps;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use skep_objects::swarmkit::{Service, Task, TaskState};
use skep_objects::volume_moves::Phase;
use skep_store::records::{NamedRecord as _, Record as _};
use skep_store::{Event, Object, TxError, View};

use self::exclusion::{exclusion, spec_excludes};
use self::group::Group;
use super::{service, slot};
use crate::clock::{Moment, MonotonicTime};
use crate::data_location::claim::{Claim, has_never_run};
use crate::data_location::data_move::DataMove;
use crate::data_location::inventory::Inventory;
use crate::data_location::recording::{learn, note_end, note_kinds};
use crate::data_location::slot::{DataSlot, number_of};
use crate::data_location::waiting::awaited_data;
use crate::node_change::affects_tasks;
use crate::pass::{Pass, Stage};

/// A task that fails within this time has failed to start.
const START_PERIOD: Duration = Duration::from_secs(30);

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
    /// To be noted in their slots' claims, in this order.
    ended: VecDeque<EndedTask>,
    /// The nodes that have gone down. Their volumes may change before they return.
    lost_nodes: BTreeSet<String>,
    /// The nodes that have moves, with the time at which to advance these.
    sources: BTreeMap<String, Option<MonotonicTime>>,
}

#[derive(Debug)]
struct EndedTask {
    task: Arc<Task>,
    slot: DataSlot,
    was_early: bool,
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
        note_kinds(pass.tx, &data)?;
        let claims = data.claims(pass.tx)?;
        let Some(from) = claims.first().map(|(_, claim)| claim.node.clone()) else {
            return Ok(());
        };
        self.by_node
            .entry(from.clone())
            .or_default()
            .insert(key.clone());
        if claims
            .iter()
            .any(|(data, claim)| data.is_data() && claim.vanished.is_some())
        {
            return recall_tasks(data, &from, pass);
        }
        if exclusion(pass.tx, &data, &from).is_none()
            || DataMove::of(pass.tx, &data, &from)?.is_some()
        {
            return Ok(());
        }
        let group = Group::of(pass.tx, vec![data], &from)?;
        match group.needed_move(pass.tx, pass.tx.now().seconds)? {
            Some(moving) => moving.put(pass.tx)?,
            None => drop(self.without_node.insert(key.clone())),
        }
        Ok(())
    }

    fn observe_task(&mut self, event: &Event, task: &Arc<Task>, view: &View, now: Moment) {
        let old = match event {
            Event::Updated {
                old: Object::Task(old),
                ..
            } => Some(old),
            _ => None,
        };
        if let Some(old) = old.filter(|old| !old.has_stopped() && task.has_stopped())
            && let Some(slot) = DataSlot::of_task(view, task)
        {
            self.ended.push_back(EndedTask {
                task: Arc::clone(task),
                slot,
                was_early: !is_established(old, now),
            });
        }
        // The scheduler says why a task is pending, and lack of room is a reason to move.
        if task.node_id.is_empty() && slot::is_unplaceable(task) {
            self.mark(DataSlot::of_task(view, task));
        }
        if let Some(due) = self.sources.get_mut(task.node_id.as_str()) {
            *due = Some(Duration::ZERO);
        }
    }

    fn advance(&mut self, node: String, pass: &mut Pass<'_>) -> Result<(), TxError> {
        self.sources.remove(&node);
        for moving in DataMove::leaving(pass.tx, &node)? {
            let left = steps::advance(moving, pass)?;
            let due = left.map(|left| pass.now.monotonic + left.max(Duration::from_secs(1)));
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

    fn observe(&mut self, event: &Event, view: &View, now: Moment) {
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
                if service::is_down(node) {
                    self.lost_nodes.insert(node.id.clone());
                }
                self.wake_all_moves();
            }
            (Event::Created(_), Some(Object::Task(task))) => {
                self.mark(DataSlot::of_task(view, task))
            }
            (_, Some(Object::Task(task))) => self.observe_task(event, task, view, now),
            _ => {
                if let Some(Ok(claim)) = Claim::changed_by(event) {
                    self.mark(DataSlot::of_claim(view, &claim));
                } else if let Some(Ok(moving)) = DataMove::changed_by(event) {
                    self.marked.extend(moving.slots);
                    self.sources.insert(moving.from, Some(Duration::ZERO));
                } else if Inventory::name_in(event).is_some() {
                    self.marked.append(&mut self.without_node);
                    self.wake_all_moves();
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
        while !self.ended.is_empty()
            && !pass.is_full()
            && let Some(ended) = self.ended.pop_front()
        {
            skip_unreadable(note_end(pass.tx, &ended.slot, &ended.task, ended.was_early))?;
        }
        while !self.lost_nodes.is_empty()
            && !pass.is_full()
            && let Some(id) = self.lost_nodes.pop_first()
        {
            // A node that is back may have reported already.
            if pass.tx.node(&id).is_some_and(|node| service::is_down(node)) {
                skip_unreadable(Inventory::outdate(pass.tx, &id))?;
            }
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

/// Whether a task has been running for the start period.
fn is_established(task: &Task, now: Moment) -> bool {
    let status = task.status.as_ref();
    let since = status.and_then(|status| status.applied_at.or(status.timestamp));
    task.observed_state() == TaskState::Running
        && since.is_none_or(|since| now.since(&since) >= START_PERIOD)
}

/// A task that has yet to start would create the vanished volume anew. Its replacement waits for the data.
fn recall_tasks(data: DataSlot, node: &str, pass: &mut Pass<'_>) -> Result<(), TxError> {
    let is_due = |task: &Arc<Task>| {
        slot::is_live(task) && task.node_id == node && task.observed_state() < TaskState::Running
    };
    if !data.tasks(pass.tx).any(is_due) {
        return Ok(());
    }
    steps::replace_tasks(&Group::of(pass.tx, vec![data], node)?, pass)
}

/// Why an update waits: its spec excludes a node that still has the data. Also whether that move has failed.
pub fn update_blocker(view: &View, service: &Service) -> Option<(String, bool)> {
    let blocks = |moving: &DataMove| {
        let mut own = moving.slots.iter().filter(|(id, _)| *id == service.id);
        own.any(|(id, number)| {
            let slot = view
                .service(id)
                .and_then(|service| DataSlot::of_service(view, service, *number));
            slot.is_some_and(|slot| spec_excludes(view, &slot, &moving.from))
        })
    };
    let open = DataMove::all(view)
        .flatten()
        .filter(|moving| moving.phase != Phase::Committed);
    let worst = open.filter(blocks).max_by_key(DataMove::has_failed)?;
    Some((worst.status(view), worst.has_failed()))
}

/// Why an update must not stop one of these tasks: it runs, and its successor would only wait for data.
pub fn missing_data<'a>(
    view: &View,
    service: &Service,
    tasks: impl Iterator<Item = &'a Arc<Task>>,
    now: Moment,
) -> Option<String> {
    let service = view.service(&service.id)?;
    let mut running = tasks.filter(|task| {
        slot::is_live(task)
            && task.observed_state() == TaskState::Running
            && view
                .node(&task.node_id)
                .is_some_and(|node| !service::is_down(node))
    });
    running.find_map(|task| {
        let next = DataSlot::of_service(view, service, number_of(task))?;
        if !next.has_data() || !service::is_dirty(view, service, task) {
            return None;
        }
        // A task also waits for a record that cannot be read.
        awaited_data(view, &next, &|node| no_copy::is_allowed(&next, node), now)
            .unwrap_or_else(|error| Some(error.to_string()))
    })
}
