//! The orchestrator. It creates and stops tasks, so that each service has those that its spec asks
//! for.
//!
//! An event of a service, its tasks or their nodes marks the service. The next round reconciles
//! each marked service once, however many events it had:
//!
//! - [`restart`] replaces tasks that stopped.
//! - [`down_nodes`] and [`drain`] delay that for tasks whose node is down or drained.
//! - [`replicated`], [`global`] and [`jobs`] add and remove slots.
//! - [`update`] replaces outdated tasks.
//! - [`rebalance`] moves tasks from crowded nodes to others, if that is enabled.
//!
//! The first time covers all slots of the service, later ones only those that had an event
//! ([`slot_reconciler`]).

pub mod autoscale;
pub mod canary;
pub mod data_moves;
mod down_nodes;
mod drain;
mod enforcer;
mod events;
mod global;
mod hold;
mod jobs;
mod node_watch;
mod reaper;
pub mod rebalance;
mod replacements;
mod replicated;
pub mod restart;
pub mod returned_nodes;
mod room;
pub mod scheduled;
pub mod service;
pub mod slot;
mod slot_reconciler;
mod update;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use skep_lease::{ReplicaSet, VolumeRecord as _};
use skep_objects::swarmkit::{Service, Task, TaskState};
use skep_store::records::Record as _;
use skep_store::{Event, Object, StoreObject as _, TxError, View};

pub use self::down_nodes::STALL_TOLERANCE;
use self::drain::Drains;
pub use self::enforcer::ConstraintEnforcer;
pub use self::hold::Hold;
pub use self::node_watch::NodeWatch;
pub use self::reaper::TaskReaper;
use self::rebalance::Rebalancer;
use self::restart::StartWindow;
use self::service::Mode;
use self::slot_reconciler::{Mark, TaskSlot, TimerTarget};
use self::update::UpdatableSlots;
use crate::clock::{Moment, MonotonicTime};
use crate::data_location::data_move::DataMove;
use crate::pass::{Pass, Stage};
use crate::volumes::replicated::service_with;

/// The orchestrator's stage.
#[derive(Debug, Default)]
pub struct Orchestrator {
    /// Services to reconcile, with the reasons.
    marked: BTreeMap<String, Mark>,
    /// When to reconcile a service again, and which part of it.
    timers: BTreeSet<(MonotonicTime, String, TimerTarget)>,
    /// Services that were reconciled as a whole, so that their events need only their slots.
    reconciled: BTreeSet<String>,
    /// How often a whole service was reconciled.
    walks: u64,
    /// When replacements may start, by task.
    starts: HashMap<String, StartWindow>,
    /// Rolling updates in progress, by service.
    updates: HashMap<String, update::UpdateProgress>,
    /// Progress of replicated jobs, by service.
    jobs: HashMap<String, jobs::JobProgress>,
    rebalancer: Rebalancer,
    drains: Drains,
    /// The live tasks that have stayed on a node while it was down, with the time of their last timer.
    kept: HashMap<String, MonotonicTime>,
    /// The slots whose task stays on such a node because no other node is eligible.
    without_node: BTreeSet<(String, TaskSlot)>,
}

impl Orchestrator {
    /// Reconciles the whole service.
    fn reconcile(&mut self, id: &str, changed: bool, pass: &mut Pass<'_>) -> Result<(), TxError> {
        self.walks += 1;
        let service = match pass.tx.service(id).cloned() {
            Some(service) if !service.pending_delete => service,
            going => return self.remove_tasks(id, going.as_deref(), pass),
        };
        if Hold::is_on(pass.tx, id) {
            return Ok(());
        }
        let mode = Mode::of(&service);
        let mut moving = self.drains.advance(&service, pass)?;
        let due = moving.values().min();
        self.timers
            .extend(due.map(|at| (*at, id.to_owned(), TimerTarget::Whole)));
        moving.extend(self.rebalancer.finish_moves(&service, mode, pass)?);
        let tasks = pass.tx.tasks_by_service(id).cloned().collect();
        self.replace_stopped(&service, mode, tasks, pass)?;
        match mode {
            Mode::Replicated { replicas } => {
                let mut slots = replicated::reconcile(pass, &service, replicas, changed)?;
                slots.retain(|(key, _)| !moving.contains_key(key));
                let seen = UpdatableSlots { slots, all: true };
                self.update(&service, mode, &seen, pass)?;
                let again = self.rebalancer.advance(&service, mode, &moving, pass)?;
                let again = again.map(|at| (at, id.to_owned(), TimerTarget::Whole));
                self.timers.extend(again);
            }
            Mode::Global => {
                let slots = global::reconcile(pass, &service)?;
                let seen = UpdatableSlots { slots, all: true };
                self.update(&service, mode, &seen, pass)?;
            }
            Mode::ReplicatedJob { .. } => {
                let progress = jobs::reconcile_replicated(pass, &service, mode)?;
                self.jobs.insert(id.to_owned(), progress);
                jobs::hold_if_one_off(pass, &service)?;
            }
            Mode::GlobalJob => jobs::reconcile_global(pass, &service)?,
        }
        let tasks = pass.tx.tasks_by_service(id).cloned().collect();
        self.start_ready(&service, mode, &tasks, pass)?;
        self.note_reconciled(id);
        Ok(())
    }

    fn update(
        &mut self,
        service: &Service,
        mode: Mode,
        seen: &UpdatableSlots,
        pass: &mut Pass<'_>,
    ) -> Result<(), TxError> {
        let progress = self.updates.remove(&service.id);
        let (progress, started, wake) = update::advance(pass, service, mode, seen, progress)?;
        if let Some(progress) = progress {
            self.updates.insert(service.id.clone(), progress);
        }
        for (task, start) in started {
            let place = pass
                .tx
                .task(&task)
                .map(|task| slot_reconciler::task_slot(task));
            let due =
                place.map(|place| (start.at_last, service.id.clone(), TimerTarget::Slot(place)));
            self.timers.extend(due);
            self.starts.insert(task, start);
        }
        let wake = wake.map(|at| (at, service.id.clone(), TimerTarget::Update));
        self.timers.extend(wake);
        Ok(())
    }

    /// Removes the tasks of a service that was removed or is being removed.
    fn remove_tasks(
        &mut self,
        id: &str,
        service: Option<&Service>,
        pass: &mut Pass<'_>,
    ) -> Result<(), TxError> {
        self.updates.remove(id);
        self.jobs.remove(id);
        self.drains.forget(id);
        self.rebalancer.forget(id, pass)?;
        let tasks: Vec<Arc<Task>> = pass.tx.tasks_by_service(id).cloned().collect();
        if tasks.is_empty() && service.is_some() {
            pass.tx.remove_service(id)?;
            return Ok(());
        }
        for task in &tasks {
            if pass.is_full_for_tasks() {
                self.mark(id, false);
                break;
            }
            self.starts.remove(&task.id);
            restart::raise_desired_state(pass, &task.id, TaskState::Remove)?;
        }
        Ok(())
    }
}

impl Stage for Orchestrator {
    fn name(&self) -> &'static str {
        "orchestrator"
    }

    fn load(&mut self, view: &View, _now: Moment) {
        *self = Self::default();
        let of_services = view.services().map(|service| service.id.as_str());
        // Tasks may be left of a service that was removed under the previous leader. Only this
        // stage ends them.
        let of_tasks = view.tasks().map(|task| task.service_id.as_str());
        let ids: BTreeSet<&str> = of_services.chain(of_tasks).collect();
        for id in ids {
            self.mark(id, false);
        }
    }

    fn observe(&mut self, event: &Event, view: &View, _now: Moment) {
        match event.object() {
            Some(Object::Service(service)) => {
                let changed = match event {
                    Event::Updated {
                        old: Object::Service(old),
                        ..
                    } => old.spec != service.spec || old.job_status != service.job_status,
                    _ => true,
                };
                self.mark(&service.id, changed);
            }
            Some(Object::Task(task)) => self.observe_task(event, task, view),
            Some(Object::Node(node)) => self.observe_node(event, node, view),
            Some(Object::Cluster(cluster)) => self.observe_cluster(event, cluster, view),
            Some(Object::Volume(volume)) => {
                // Its update may wait for the volume's conversion, and has to pause if the state cannot be decoded.
                let affects_update = match ReplicaSet::of(volume) {
                    Ok(state) => state.is_some_and(|state| state.conversion.is_some()),
                    Err(_) => true,
                };
                if affects_update && let Some(service) = service_with(view, volume.name(), None) {
                    self.mark(&service.id, false);
                }
            }
            _ => {
                let moving = DataMove::changed_by(event).and_then(Result::ok);
                for (service, _) in moving.iter().flat_map(|it| &it.slots) {
                    self.mark(service, false);
                }
                if let Some(service) = rebalance::RebalanceRequest::name_in(event)
                    .or(crate::named::AuthPorts::service_in(event))
                    .or(Hold::service_in(event))
                    .or(canary::Canary::service_in(event))
                {
                    self.mark(service, false);
                }
            }
        }
    }

    fn plan(&mut self, pass: &mut Pass<'_>) -> Result<(), TxError> {
        while let Some((at, ..)) = self.timers.first()
            && *at <= pass.now.monotonic
            && let Some((_, service, due)) = self.timers.pop_first()
        {
            match due {
                TimerTarget::Whole => self.mark(&service, false),
                TimerTarget::Update => drop(self.marked.entry(service).or_default()),
                TimerTarget::Slot(place) => self.mark_slot(&service, place),
            }
        }
        // Services that are marked while this loop runs wait for the next round of the pass.
        for (id, mark) in std::mem::take(&mut self.marked) {
            if pass.is_oversized(&id) {
                continue;
            }
            if pass.is_full_for_tasks() {
                self.marked.entry(id).or_default().add(mark);
                continue;
            }
            if !self.reconcile_slots(&id, &mark, pass)? {
                self.reconcile(&id, mark.changed, pass)?;
            }
            if pass.is_full_for_tasks() {
                self.mark(&id, mark.changed);
            }
        }
        if let Some((at, ..)) = self.timers.first() {
            pass.wake_at(*at);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
