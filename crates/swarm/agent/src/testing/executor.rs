//! An executor for tests. The test decides what the tasks do.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, mpsc};

use parking_lot::{Mutex, MutexGuard};
use skep_async_trait::async_trait;
use skep_objects::skep_v1::EndpointsMessage;
use skep_objects::swarmkit::{
    ContainerStatus, LogMessage, LogSubscriptionOptions, Node, NodeDescription, Task,
};
use tokio::sync::watch;

use crate::dependencies::Dependencies;
use crate::executor::{Controller, Executor, LogStream, RuntimeStatus, TaskError};

/// The state of a fake container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    Created,
    Running,
    Exited(i64),
    Stopped,
    Removed,
}

/// Runs tasks in memory only. Clones share the state.
#[derive(Clone, Debug, Default)]
pub struct FakeExecutor {
    inner: Arc<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    containers: Mutex<BTreeMap<String, watch::Sender<Option<Phase>>>>,
    /// All phases that were called, in order, such as `prepare t1`.
    log: Mutex<Vec<String>>,
    failures: Mutex<BTreeMap<String, TaskError>>,
    endpoints: Mutex<Vec<u64>>,
    description_gate: Mutex<Option<mpsc::Receiver<()>>>,
    configuration: tokio::sync::Mutex<()>,
}

impl FakeExecutor {
    fn containers(&self) -> MutexGuard<'_, BTreeMap<String, watch::Sender<Option<Phase>>>> {
        self.inner.containers.lock()
    }

    fn note(&self, what: &str, task_id: &str) {
        let mut log = self.inner.log.lock();
        log.push(format!("{what} {task_id}"));
    }

    /// Returns the phases called since the last call of this.
    pub fn take_log(&self) -> Vec<String> {
        std::mem::take(&mut self.inner.log.lock())
    }

    /// Blocks the thread that next describes the node, until the result is dropped.
    #[must_use]
    pub fn block_next_description(&self) -> mpsc::Sender<()> {
        let (open, gate) = mpsc::channel();
        *self.inner.description_gate.lock() = Some(gate);
        open
    }

    /// Blocks the setup of the node's networks until the result is dropped.
    pub async fn block_configuration(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.inner.configuration.lock().await
    }

    /// Makes the next call of a phase fail: `fail_next("start t1", …)`.
    pub fn fail_next(&self, what: &str, error: TaskError) {
        let mut failures = self.inner.failures.lock();
        failures.insert(what.to_owned(), error);
    }

    fn failure(&self, what: &str, task_id: &str) -> Result<(), TaskError> {
        let mut failures = self.inner.failures.lock();
        failures
            .remove(&format!("{what} {task_id}"))
            .map_or(Ok(()), Err)
    }

    /// Watches the container of a task.
    pub fn watch(&self, task_id: &str) -> watch::Receiver<Option<Phase>> {
        self.cell(task_id)
    }

    fn cell(&self, task_id: &str) -> watch::Receiver<Option<Phase>> {
        let mut containers = self.containers();
        let sender = containers.entry(task_id.to_owned());
        sender
            .or_insert_with(|| watch::Sender::new(None))
            .subscribe()
    }

    fn set(&self, task_id: &str, phase: Phase) {
        let _ = self.cell(task_id);
        if let Some(sender) = self.containers().get(task_id) {
            sender.send_replace(Some(phase));
        }
    }

    /// The state of a task's container.
    pub fn phase(&self, task_id: &str) -> Option<Phase> {
        self.cell(task_id).borrow().clone()
    }

    /// Lets a container exit by itself.
    pub fn exit(&self, task_id: &str, code: i64) {
        self.set(task_id, Phase::Exited(code));
    }

    /// The sequence numbers of the endpoint tables that were applied.
    pub fn endpoints(&self) -> Vec<u64> {
        self.inner.endpoints.lock().clone()
    }
}

#[async_trait]
impl Executor for FakeExecutor {
    fn describe(&self) -> NodeDescription {
        let gate = self.inner.description_gate.lock().take();
        let _ = gate.map(|gate| gate.recv());
        NodeDescription {
            hostname: "fake".into(),
            ..Default::default()
        }
    }

    async fn configure(&self, _node: &Node) -> Result<(), TaskError> {
        drop(self.block_configuration().await);
        Ok(())
    }

    fn controller(&self, task: &Task, dependencies: &Dependencies) -> Arc<dyn Controller> {
        Arc::new(FakeController {
            machine: self.clone(),
            task: Mutex::new(task.clone()),
            dependencies: dependencies.clone(),
        })
    }

    async fn apply_endpoints(&self, message: &EndpointsMessage) -> Result<(), TaskError> {
        let mut endpoints = self.inner.endpoints.lock();
        endpoints.push(message.sequence);
        Ok(())
    }

    async fn retain_tasks(&self, tasks: &BTreeSet<String>) {
        self.containers().retain(|id, _| tasks.contains(id));
    }
}

struct FakeController {
    machine: FakeExecutor,
    task: Mutex<Task>,
    dependencies: Dependencies,
}

impl FakeController {
    fn task(&self) -> Task {
        self.task.lock().clone()
    }

    fn begin(&self, what: &str) -> Result<String, TaskError> {
        let id = self.task().id;
        self.machine.note(what, &id);
        self.machine.failure(what, &id)?;
        Ok(id)
    }
}

#[async_trait]
impl Controller for FakeController {
    async fn update(&self, task: &Task) {
        *self.task.lock() = task.clone();
    }

    async fn prepare(&self) -> Result<(), TaskError> {
        let id = self.begin("prepare")?;
        let spec = self.task().spec.unwrap_or_default();
        for reference in &spec.resource_references {
            if self
                .dependencies
                .secret(&id, &reference.resource_id)
                .is_none()
            {
                return Err(TaskError::Temporary("secret is not here yet".into()));
            }
        }
        self.machine.set(&id, Phase::Created);
        Ok(())
    }

    async fn start(&self) -> Result<(), TaskError> {
        let id = self.begin("start")?;
        self.machine.set(&id, Phase::Running);
        Ok(())
    }

    async fn wait(&self) -> Result<(), TaskError> {
        let id = self.begin("wait")?;
        let mut cell = self.machine.cell(&id);
        let ended = |p: &Option<Phase>| !matches!(p, Some(Phase::Running));
        let phase = cell.wait_for(ended).await.ok().and_then(|p| p.clone());
        match phase {
            Some(Phase::Exited(0)) => Ok(()),
            Some(Phase::Exited(code)) => Err(TaskError::Exit {
                code,
                cause: None,
                out_of_memory: false,
            }),
            _ => Err(TaskError::Fatal("No such container".into())),
        }
    }

    async fn shutdown(&self) -> Result<(), TaskError> {
        let id = self.begin("shutdown")?;
        self.machine.set(&id, Phase::Stopped);
        Ok(())
    }

    async fn remove(&self) -> Result<(), TaskError> {
        let id = self.begin("remove")?;
        self.machine.set(&id, Phase::Removed);
        Ok(())
    }

    async fn status(&self) -> RuntimeStatus {
        if self.machine.phase(&self.task().id).is_none() {
            return RuntimeStatus::default();
        }
        let container = ContainerStatus {
            container_id: format!("container-of-{}", self.task().id),
            ..Default::default()
        };
        RuntimeStatus {
            container: Some(container),
            ports: None,
            warning: None,
        }
    }

    async fn logs(&self, _options: &LogSubscriptionOptions) -> Result<LogStream, TaskError> {
        let line = format!("hello from {}\n", self.task().id);
        let line = LogMessage {
            data: line.into_bytes(),
            ..Default::default()
        };
        Ok(Box::pin(futures::stream::iter([line])))
    }
}
