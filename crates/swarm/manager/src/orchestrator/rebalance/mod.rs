//! Rebalancing. It moves running tasks of replicated services to nodes that have fewer of them.
//!
//! Docker does not do this: a new node stays empty until tasks restart. In skep a user can request
//! it once, or turn it on with the label [`LABEL`]`=auto` on a service or on the swarm. A request
//! is a [`RebalanceRequest`] that is named by the service's id
//! and exists until the service is balanced. One task moves at a time. Its replacement runs before
//! it stops.

mod moves;
pub mod plan;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

pub use skep_objects::REBALANCE_LABEL as LABEL;
use skep_objects::swarmkit::{Cluster, Service, Task, TaskState};
use skep_objects::{STRATEGY_LABEL, Strategy};
use skep_store::records::{Empty, Record};
use skep_store::{TxError, View};

use self::moves::{MoveOutcome, calm_tasks, outcome, plan_move, time_left};
use super::service::{self, Mode};
use super::slot::{self, SlotKey, Tasks};
use super::update::is_task_outdated;
use super::{drain, restart};
use crate::clock::MonotonicTime;
use crate::pass::Pass;

/// How long the new task of a move may take to run. After that the old task stays.
const MOVE_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// How long a request waits for a service that never has all its tasks running. After that it is
/// dropped.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60 * 60);
/// Pause of automatic rebalancing after a failed move.
const PAUSE_AFTER_FAILED_MOVE: Duration = Duration::from_secs(5 * 60);

/// A user's request to rebalance a service.
#[derive(Debug, Default)]
pub struct RebalanceRequest;

impl Record for RebalanceRequest {
    const KIND: &str = "skep.rebalance";
    type Encoding = Empty;
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Trigger {
    /// A user requested it for the service with this id.
    Request(String),
    /// The label is set.
    Label,
}

/// Slots whose task is being moved, with the time at which the move is given up.
pub type ActiveMoves = BTreeMap<SlotKey, MonotonicTime>;

/// The part of the orchestrator that rebalances.
#[derive(Debug, Default)]
pub struct Rebalancer {
    /// Services that wait for a task to run.
    watched: BTreeSet<String>,
    /// Services with the label whose last move failed, with the end of their pause.
    resting: HashMap<String, MonotonicTime>,
}

/// Whether automatic rebalancing is on. The service's label takes precedence over the swarm's.
#[must_use]
pub fn is_automatic(service: &Service, view: &View) -> bool {
    let of_service = service.annotations();
    let of_swarm = view.the_cluster().and_then(|cluster| cluster.annotations());
    let mut labels = of_service.into_iter().chain(of_swarm);
    labels
        .find_map(|annotations| annotations.labels.get(LABEL))
        .is_some_and(|value| value.eq_ignore_ascii_case("auto"))
}

/// Whether the service spreads its tasks, so that they can be evened out.
#[must_use]
pub fn is_spread(service: &Service, view: &View) -> bool {
    let labels = service.labels();
    let of_swarm = view.the_cluster().and_then(|cluster| cluster.annotations());
    Strategy::choose(labels, of_swarm.map(|annotations| &annotations.labels)) == Strategy::Spread
}

/// The swarm's labels for rebalancing and for the placement strategy.
pub fn labels(cluster: &Cluster) -> [Option<&String>; 2] {
    let spec = cluster.spec.as_ref();
    let annotations = spec.and_then(|spec| spec.annotations.as_ref());
    [LABEL, STRATEGY_LABEL].map(|label| annotations?.labels.get(label))
}

/// A request of a newer version is left alone.
fn is_requested(view: &View, service: &str) -> bool {
    matches!(RebalanceRequest::get(view, service), Ok(Some(_)))
}

impl Rebalancer {
    /// Whether the service waits for a task to run.
    pub fn watches(&self, service: &str) -> bool {
        self.watched.contains(service)
    }

    /// Removes a deleted service and its request.
    pub fn forget(&mut self, service: &str, pass: &mut Pass<'_>) -> Result<(), TxError> {
        self.watched.remove(service);
        self.resting.remove(service);
        if is_requested(pass.tx, service) {
            RebalanceRequest::remove_named(pass.tx, service)?;
        }
        Ok(())
    }

    /// Finishes moves that have succeeded or failed. This comes before any other work on the
    /// service's tasks. Returns the slots whose move continues.
    pub fn finish_moves(
        &mut self,
        service: &Service,
        mode: Mode,
        pass: &mut Pass<'_>,
    ) -> Result<ActiveMoves, TxError> {
        let mut moving = ActiveMoves::new();
        let Some(trigger) = trigger(service, mode, pass.tx) else {
            self.watched.remove(&service.id);
            return Ok(moving);
        };
        self.watched.insert(service.id.clone());
        for (key, tasks) in slot::slots(pass.tx, &service.id, mode) {
            let Some((old, new)) = tasks_of_move(service, &tasks, pass) else {
                continue;
            };
            match outcome(service, &old, &new, pass) {
                MoveOutcome::Pending => {
                    let limit = pass.now.monotonic + time_left(&new, MOVE_TIMEOUT, pass);
                    moving.insert(key, limit);
                }
                MoveOutcome::Done => {
                    tracing::info!(service.id, task.id = new.id, "task moved to another node");
                    restart::stop(pass, &old.id)?;
                }
                MoveOutcome::Failed => {
                    tracing::info!(
                        service.id,
                        task.id = new.id,
                        "task cannot be moved to another node"
                    );
                    restart::stop(pass, &new.id)?;
                    self.give_up(service, &trigger, pass)?;
                }
            }
        }
        Ok(moving)
    }

    /// Starts the next move if all tasks of the service run. Returns when to call this again.
    pub fn advance(
        &mut self,
        service: &Service,
        mode: Mode,
        moving: &ActiveMoves,
        pass: &mut Pass<'_>,
    ) -> Result<Option<MonotonicTime>, TxError> {
        let Some(trigger) = trigger(service, mode, pass.tx) else {
            return Ok(None);
        };
        let now = pass.now.monotonic;
        if let Some(until) = self.resting.get(&service.id).copied() {
            if trigger == Trigger::Label && until > now {
                return Ok(Some(until));
            }
            self.resting.remove(&service.id);
        }
        if !moving.is_empty() {
            return Ok(moving.values().min().copied());
        }
        let Some(tasks) = calm_tasks(service, mode, pass) else {
            return drop_old_request(&trigger, pass);
        };
        let from = plan_move(service, &tasks, pass.tx);
        let Some(task) = from.and_then(|from| tasks.iter().rev().find(|t| t.node_id == from))
        else {
            if let Trigger::Request(id) = &trigger {
                tracing::info!(service.id, "tasks of the service are balanced");
                RebalanceRequest::remove_named(pass.tx, id)?;
                self.watched.remove(&service.id);
            }
            return Ok(None);
        };
        if !pass.is_full_for_tasks() {
            let key = SlotKey::of(task, mode);
            let new = service::new_task(service, &key, TaskState::Running, pass.tx, pass.now);
            pass.tx.create_task(new)?;
        }
        Ok(Some(now + MOVE_TIMEOUT))
    }

    fn give_up(
        &mut self,
        service: &Service,
        trigger: &Trigger,
        pass: &mut Pass<'_>,
    ) -> Result<(), TxError> {
        match trigger {
            Trigger::Request(id) => {
                self.watched.remove(&service.id);
                RebalanceRequest::remove_named(pass.tx, id)?;
            }
            Trigger::Label => {
                let until = pass.now.monotonic + PAUSE_AFTER_FAILED_MOVE;
                self.resting.insert(service.id.clone(), until);
            }
        }
        Ok(())
    }
}

fn trigger(service: &Service, mode: Mode, view: &View) -> Option<Trigger> {
    if !matches!(mode, Mode::Replicated { .. }) {
        return None;
    }
    let asked = is_requested(view, &service.id).then(|| Trigger::Request(service.id.clone()));
    asked.or_else(|| {
        (is_automatic(service, view) && is_spread(service, view)).then_some(Trigger::Label)
    })
}

/// Removes a request that has waited too long for the service's tasks to run.
fn drop_old_request(
    trigger: &Trigger,
    pass: &mut Pass<'_>,
) -> Result<Option<MonotonicTime>, TxError> {
    let Trigger::Request(id) = trigger else {
        return Ok(None);
    };
    let created = RebalanceRequest::created_at(pass.tx, id);
    let age = created.map_or(Duration::ZERO, |created| pass.now.since(&created));
    if age < REQUEST_TIMEOUT {
        return Ok(Some(pass.now.monotonic + (REQUEST_TIMEOUT - age)));
    }
    RebalanceRequest::remove_named(pass.tx, id)?;
    Ok(None)
}

/// The old and the new task of a slot whose task is being moved. Both have the current spec.
fn tasks_of_move(
    service: &Service,
    tasks: &Tasks,
    pass: &Pass<'_>,
) -> Option<(Arc<Task>, Arc<Task>)> {
    let mut live = tasks.iter().filter(|task| slot::is_live(task));
    let (old, new, none) = (live.next()?, live.next()?, live.next());
    let is_move = none.is_none()
        && !drain::waits_for_replacement(service, old, pass.tx)
        && !is_task_outdated(service, old, pass)
        && !is_task_outdated(service, new, pass);
    is_move.then(|| (Arc::clone(old), Arc::clone(new)))
}
