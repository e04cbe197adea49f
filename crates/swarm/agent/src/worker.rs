//! The worker. It applies assignments, and has one actor for each task of the node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use skep_objects::swarmkit::assignment::Item;
use skep_objects::swarmkit::assignment_change::AssignmentAction;
use skep_objects::swarmkit::assignments_message::Type;
use skep_objects::swarmkit::{
    AssignmentChange, AssignmentsMessage, Task, TaskState, VolumeAssignment,
};
use tokio::sync::{Mutex, watch};
use tracing::{debug, warn};

use crate::dependencies::Dependencies;
use crate::disk::SavedState;
use crate::executor::{Controller, Executor};
use crate::task::{NodeContext, Origin, TaskHandle};

/// How long a busy engine may delay a new session.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);

/// The tasks of a node.
pub(crate) struct Worker {
    executor: Arc<dyn Executor>,
    dependencies: Dependencies,
    shared: NodeContext,
    tasks: Mutex<BTreeMap<String, TaskHandle>>,
    /// Tasks that the managers have deleted, until their containers are gone.
    stopping: Arc<parking_lot::Mutex<BTreeMap<String, Arc<Task>>>>,
    /// Increases with each change of the set of tasks.
    changed: watch::Sender<u64>,
}

impl std::fmt::Debug for Worker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Worker")
    }
}

impl Worker {
    /// Restores the tasks from disk. Running ones are monitored at once. Others wait until a
    /// manager confirms them, because they need secrets or credentials that are not on disk.
    pub(crate) async fn resume(
        executor: Arc<dyn Executor>,
        shared: NodeContext,
        saved: SavedState,
    ) -> Arc<Self> {
        if let Some(node) = &saved.node
            && let Err(error) = executor.configure(node).await
        {
            warn!(%error, "this node's network addresses cannot be set up yet");
        }
        let worker = Self {
            executor,
            dependencies: Dependencies::default(),
            shared,
            tasks: Mutex::default(),
            stopping: Arc::default(),
            changed: watch::Sender::new(0),
        };
        {
            let mut tasks = worker.tasks.lock().await;
            for (id, task) in saved.tasks {
                let state = task.observed_state();
                let is_held = state < TaskState::Running && task.wants_to_run();
                if let Some(status) = &task.status {
                    worker.shared.reporter.report(&id, status.clone());
                }
                let origin = if is_held { Origin::Held } else { Origin::Disk };
                let handle = worker.spawn(task, origin);
                tasks.insert(id, handle);
            }
        }
        Arc::new(worker)
    }

    fn spawn(&self, task: Task, origin: Origin) -> TaskHandle {
        let controller = self.executor.controller(&task, &self.dependencies);
        TaskHandle::spawn(task, origin, controller, self.shared.clone())
    }

    /// Applies an assignment message. Applying it twice changes nothing.
    pub(crate) async fn apply(&self, message: AssignmentsMessage) {
        let is_complete = message.r#type() == Type::Complete;
        let sorted = Changes::sort(message.changes);
        let volumes = sorted.volumes();
        self.dependencies.apply(is_complete, sorted.dependencies);
        if let Some(here) = self.executor.volumes() {
            here.apply(is_complete, volumes, &|id| self.dependencies.secret("", id));
        }
        let mut removed = Vec::new();
        {
            let mut tasks = self.tasks.lock().await;
            if is_complete {
                let assigned: BTreeSet<&String> = sorted.tasks.iter().map(|t| &t.id).collect();
                let gone: Vec<String> = tasks
                    .keys()
                    .filter(|id| !assigned.contains(id))
                    .cloned()
                    .collect();
                removed.extend(gone.iter().filter_map(|id| tasks.remove(id)));
            }
            for task in sorted.tasks {
                self.assign(&mut tasks, task);
            }
            removed.extend(
                sorted
                    .removed_tasks
                    .iter()
                    .filter_map(|id| tasks.remove(id)),
            );
            let stopping = removed.iter().map(|handle| Arc::clone(&handle.task));
            let stopping = stopping.map(|task| (task.id.clone(), task));
            self.stopping.lock().extend(stopping);
        }
        self.changed.send_modify(|n| *n += 1);
        // A removal takes as long as its container needs to stop, so this does not wait for it.
        for handle in removed {
            let stopping = Arc::clone(&self.stopping);
            skep_async::spawn(async move {
                let id = handle.task.id.clone();
                handle.remove().await;
                stopping.lock().remove(&id);
            });
        }
        if is_complete {
            let kept = self.tasks.lock().await.keys().cloned().collect();
            self.executor.retain_tasks(&kept).await;
        }
    }

    fn assign(&self, tasks: &mut BTreeMap<String, TaskHandle>, task: Task) {
        if let Some(handle) = tasks.get_mut(&task.id) {
            handle.update(task);
            handle.release();
            return;
        }
        debug!(task.id = %task.id, service.name = task.service_annotations.as_ref()
            .map(|a| a.name.as_str()).unwrap_or_default(), "task assigned");
        self.shared.disk.set_task(&task);
        let id = task.id.clone();
        let handle = self.spawn(task, Origin::Manager);
        tasks.insert(id, handle);
    }

    /// Drains all running tasks, because this node is about to leave the swarm.
    pub(crate) async fn withdraw(&self) {
        let tasks = self.tasks().await;
        let tasks: Vec<&Task> = tasks.iter().map(|(task, _)| &**task).collect();
        let shared = &self.shared;
        tokio::join!(
            shared.drain.withdraw(&tasks),
            shared.presences.withdraw(&tasks)
        );
    }

    /// Stops and removes all tasks and waits for that, because this node leaves the swarm.
    pub(crate) async fn clear(&self) {
        if let Some(volumes) = self.executor.volumes() {
            volumes.begin_clearing();
        }
        let all = std::mem::take(&mut *self.tasks.lock().await);
        self.changed.send_modify(|n| *n += 1);
        futures::future::join_all(all.into_values().map(TaskHandle::remove)).await;
        if let Some(volumes) = self.executor.volumes() {
            volumes.cleared().await;
        }
        self.dependencies.clear();
        self.executor.retain_tasks(&BTreeSet::new()).await;
    }

    pub(crate) async fn tasks(&self) -> Vec<(Arc<Task>, Arc<dyn Controller>)> {
        let tasks = self.tasks.lock().await;
        tasks
            .values()
            .map(|h| (Arc::clone(&h.task), h.controller()))
            .collect()
    }

    /// The tasks that may use their addresses: the assigned ones, and deleted ones that are still stopping.
    pub(crate) async fn tasks_with_addresses(&self) -> Vec<Arc<Task>> {
        let assigned = self.tasks.lock().await;
        let mut all = self.stopping.lock().clone();
        for (id, handle) in assigned.iter() {
            all.insert(id.clone(), Arc::clone(&handle.task));
        }
        all.into_values().collect()
    }

    /// The ids of the tasks that are to run, and whose containers are known to run.
    pub(crate) async fn running_tasks(&self) -> Vec<String> {
        let mut running = Vec::new();
        let _ = tokio::time::timeout(STATUS_TIMEOUT, async {
            for (task, controller) in self.tasks().await {
                if task.wanted_state() == TaskState::Running
                    && controller
                        .status()
                        .await
                        .container
                        .is_some_and(|it| it.pid != 0)
                {
                    running.push(task.id.clone());
                }
            }
        })
        .await;
        running
    }

    /// Signals changes of the set of tasks.
    pub(crate) fn watch(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    pub(crate) fn executor(&self) -> &Arc<dyn Executor> {
        &self.executor
    }

    pub(crate) fn shared(&self) -> &NodeContext {
        &self.shared
    }
}

/// The changes of a message in the order in which to apply them. Dependencies come first, because a
/// message may list a task before its secret.
struct Changes {
    /// Each object, with whether it is set (true) or removed (false).
    dependencies: Vec<(Item, bool)>,
    tasks: Vec<Task>,
    removed_tasks: Vec<String>,
}

impl Changes {
    /// The cluster volumes, each with whether it is set or removed.
    fn volumes(&self) -> Vec<(VolumeAssignment, bool)> {
        let changes = self.dependencies.iter();
        let volumes = changes.filter_map(|(item, is_set)| match item {
            Item::Volume(volume) => Some((volume.clone(), *is_set)),
            Item::Task(_) | Item::Secret(_) | Item::Config(_) => None,
        });
        volumes.collect()
    }

    fn sort(changes: Vec<AssignmentChange>) -> Self {
        let mut sorted = Self {
            dependencies: Vec::new(),
            tasks: Vec::new(),
            removed_tasks: Vec::new(),
        };
        for change in changes {
            let is_set = change.action() == AssignmentAction::Update;
            let Some(item) = change.assignment.and_then(|a| a.item) else {
                continue;
            };
            match (item, is_set) {
                (Item::Task(task), true) => sorted.tasks.push(task),
                (Item::Task(task), false) => sorted.removed_tasks.push(task.id),
                (other, is_set) => sorted.dependencies.push((other, is_set)),
            }
        }
        sorted
    }
}
