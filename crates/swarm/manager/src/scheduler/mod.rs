//! The scheduler. It assigns pending tasks to nodes.
//!
//! It places tasks of one service and spec version as a group, see [`place`]. Events keep its
//! picture of the nodes up to date ([`nodes`]), so that no decision reads all tasks.

mod assign;
mod blocked_groups;
pub mod constraint;
mod data_groups;
mod eligible_nodes;
pub mod feasibility;
pub mod filter;
pub mod generic;
mod groups;
mod hash;
mod local_data;
pub mod nodes;
pub mod place;
mod preassigned;
mod projects;
mod replicated;
pub mod stacks;
mod volume_groups;
mod volumes;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use rand::SeedableRng;
use rand::rngs::StdRng;
use skep_objects::Text;
use skep_objects::swarmkit::{Task, TaskState};
use skep_store::{Event, Object, TxError, View};

use self::blocked_groups::BlockedGroups;
pub use self::eligible_nodes::EligibilityCache;
pub use self::groups::{MAX_PREFERENCES, preferences, requirements};
use self::local_data::DataWaiters;
use self::nodes::Cluster;
use self::volume_groups::VolumeGroups;
pub use self::volumes::cluster_mounts;
use crate::clock::Moment;
use crate::node_change;
use crate::oversized;
use crate::pass::{Pass, Stage};
use crate::rejections::has_never_started;

/// Service id and spec version. A task without a service is a group of its own.
type GroupKey = (Text, u64);

/// The scheduler's stage.
#[derive(Debug)]
pub struct Scheduler {
    cluster: Cluster,
    /// Tasks without a node, by group. Each group is ordered by slot and id.
    waiting: BTreeMap<GroupKey, BTreeSet<(u64, String)>>,
    /// Groups to try. Every waiting group is here or in `blocked`.
    ready: BTreeSet<GroupKey>,
    /// Groups that no node can run.
    blocked: BlockedGroups,
    /// The explanation that all waiting tasks of a group have in their status.
    explanations: HashMap<GroupKey, String>,
    /// Tasks whose node was chosen when they were created.
    preassigned: BTreeSet<String>,
    /// Those of them that their node cannot run, by node.
    blocked_preassigned: BTreeMap<String, BTreeSet<String>>,
    eligibility: EligibilityCache,
    volume_groups: VolumeGroups,
    data_waiters: DataWaiters,
    swarm_labels: BTreeMap<String, String>,
    rng: StdRng,
}

impl Scheduler {
    /// Creates a scheduler without any state. `seed` is for the random strategy.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            cluster: Cluster::default(),
            waiting: BTreeMap::new(),
            ready: BTreeSet::new(),
            blocked: BlockedGroups::default(),
            explanations: HashMap::new(),
            preassigned: BTreeSet::new(),
            blocked_preassigned: BTreeMap::new(),
            eligibility: EligibilityCache::default(),
            volume_groups: VolumeGroups::default(),
            data_waiters: DataWaiters::default(),
            swarm_labels: BTreeMap::new(),
            rng: StdRng::seed_from_u64(seed),
        }
    }

    fn take_task(&mut self, task: &Task) {
        self.cluster.apply_task(task);
        self.note_volumes(task, true);
        self.use_gains();
        let key = group_key(task);
        let schedulable = is_schedulable(task);
        if schedulable && task.node_id.is_empty() {
            let slot = (task.slot, task.id.clone());
            if self.waiting.entry(key.clone()).or_default().insert(slot) {
                self.blocked.remove(&key);
                self.explanations.remove(&key);
                self.ready.insert(key);
            }
        } else if schedulable {
            let blocked = self.blocked_preassigned.get(task.node_id.as_str());
            if !blocked.is_some_and(|tasks| tasks.contains(&task.id)) {
                self.preassigned.insert(task.id.clone());
            }
        } else {
            self.forget(&key, task);
        }
    }

    fn forget(&mut self, key: &GroupKey, task: &Task) {
        self.preassigned.remove(&task.id);
        if let Some(tasks) = self.blocked_preassigned.get_mut(task.node_id.as_str()) {
            tasks.remove(&task.id);
            if tasks.is_empty() {
                self.blocked_preassigned.remove(task.node_id.as_str());
            }
        }
        self.no_longer_waits(key, &(task.slot, task.id.clone()));
    }

    fn no_longer_waits(&mut self, key: &GroupKey, task: &(u64, String)) {
        if let Some(tasks) = self.waiting.get_mut(key) {
            tasks.remove(task);
            if tasks.is_empty() {
                self.waiting.remove(key);
                self.ready.remove(key);
                self.blocked.remove(key);
                self.explanations.remove(key);
                self.volume_groups.forget(key);
            }
        }
    }

    /// Wakes the blocked groups that may fit after resources were released.
    fn use_gains(&mut self) {
        for gain in self.cluster.take_gains() {
            self.ready.extend(self.blocked.wake(&gain));
            if let Some(state) = self.cluster.node(gain.node) {
                let tasks = self.blocked_preassigned.remove(&state.node.id);
                self.preassigned.extend(tasks.into_iter().flatten());
            }
        }
    }

    fn take_node(&mut self, id: &str, view: &View) {
        match view.node(id) {
            Some(node) => {
                let known = self
                    .cluster
                    .node_index(id)
                    .and_then(|at| self.cluster.node(at));
                if known.is_some_and(|known| !node_change::affects_tasks(&known.node, node)) {
                    return;
                }
                let new = known.is_none();
                if !self.cluster.refresh_node(node) {
                    self.cluster.set_node(Arc::clone(node));
                }
                if new {
                    for task in view.tasks_by_node(id) {
                        self.cluster.apply_task(task);
                    }
                }
            }
            None => self.cluster.remove_node(id),
        }
        self.use_gains();
        self.ready.extend(self.blocked.wake_all());
        let here = self.blocked_preassigned.remove(id);
        self.preassigned.extend(here.into_iter().flatten());
    }
}

impl Stage for Scheduler {
    fn name(&self) -> &'static str {
        "scheduler"
    }

    fn load(&mut self, view: &View, _now: Moment) {
        use rand::Rng;
        *self = Self::new(self.rng.next_u64());
        for node in view.nodes() {
            self.cluster.set_node(Arc::clone(node));
        }
        for task in view.tasks() {
            self.take_task(task);
        }
        // Tasks may exist longer than their service.
        self.cluster
            .retain_services(|id| id.is_empty() || view.service(id).is_some());
        self.swarm_labels = swarm_labels(view);
    }

    fn observe(&mut self, event: &Event, view: &View, now: Moment) {
        if let Event::Updated {
            old: Object::Task(old),
            new: Object::Task(new),
        } = event
            && !old.has_stopped()
            && matches!(
                new.observed_state(),
                TaskState::Failed | TaskState::Rejected
            )
        {
            let (service, version, node) = (&new.service_id, group_key(new).1, &new.node_id);
            if new.job_iteration.is_some() && has_never_started(new) {
                // A job may have too few attempts to reach the threshold.
                self.cluster
                    .mark_faulty(service, version, node, now.monotonic);
            } else if new.slot != 0 {
                self.cluster
                    .note_failure(service, version, node, now.monotonic);
            }
        }
        match event.object() {
            Some(Object::Task(task)) => match view.task(&task.id) {
                Some(task) => self.take_task(task),
                None => {
                    self.note_volumes(task, false);
                    self.forget(&group_key(task), task);
                    self.cluster.release(&task.id);
                    self.use_gains();
                }
            },
            Some(Object::Node(node)) => self.take_node(&node.id, view),
            Some(Object::Service(service)) if view.service(&service.id).is_none() => {
                self.cluster.forget_service(&service.id);
            }
            Some(Object::Cluster(_)) => self.swarm_labels = swarm_labels(view),
            Some(Object::Volume(_)) => self.wake_volume_groups(),
            _ => {}
        }
        self.wake_data_waiters(event, view);
    }

    fn plan(&mut self, pass: &mut Pass<'_>) -> Result<(), TxError> {
        self.check_data_deadline(pass);
        while let Some(id) = self.preassigned.first().cloned() {
            if pass.is_full() {
                return Ok(());
            }
            self.preassigned.remove(&id);
            let task = pass.tx.task(&id);
            if !pass.is_oversized(task.map_or(&*id, |task| oversized::owner(task))) {
                self.plan_preassigned(&id, pass)?;
            }
        }
        // Unfinished groups wait for the next round.
        for key in std::mem::take(&mut self.ready) {
            if !pass.is_oversized(&key.0) && !pass.is_full() {
                self.plan_group(&key, pass)?;
                // Each task with cluster volumes changes what is left for the next one.
                while self.has_more_with_volumes(&key) && pass.take_step() {
                    self.plan_group(&key, pass)?;
                }
            }
            if self.waiting.contains_key(&key) && !self.blocked.contains(&key) {
                self.ready.insert(key);
            }
        }
        self.check_data_deadline(pass);
        Ok(())
    }
}

fn is_schedulable(task: &Task) -> bool {
    task.observed_state() == TaskState::Pending && task.wanted_state() <= TaskState::Complete
}

fn group_key(task: &Task) -> GroupKey {
    match task.spec_version {
        Some(version) if !task.service_id.is_empty() => (task.service_id.clone(), version.index),
        _ => (task.id.as_str().into(), 0),
    }
}

fn swarm_labels(view: &View) -> BTreeMap<String, String> {
    view.the_cluster()
        .and_then(|cluster| cluster.annotations())
        .map(|annotations| annotations.labels.clone())
        .unwrap_or_default()
}
