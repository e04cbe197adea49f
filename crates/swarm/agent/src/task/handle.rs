//! The handle by which the worker commands a task's actor.

use std::sync::Arc;

use skep_objects::swarmkit::Task;
use tokio::sync::{mpsc, oneshot};
use tracing::Instrument;

use super::{NodeContext, TaskActor};
use crate::executor::Controller;

/// The handle to a task's actor.
#[derive(Debug)]
pub(crate) struct TaskHandle {
    commands: mpsc::UnboundedSender<Command>,
    controller: Arc<dyn Controller>,
    /// The task as a manager last sent it.
    pub(crate) task: Arc<Task>,
}

impl std::fmt::Debug for dyn Controller {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Controller")
    }
}

pub(super) enum Command {
    Update(Box<Task>),
    Release,
    Remove(oneshot::Sender<()>),
}

/// What the node knows of a task when its actor starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The task is from the node's disk.
    Disk,
    /// The same, and it does nothing until [`TaskHandle::release`].
    Held,
    /// A manager sent a task that the node does not know. It may have run here under another program, such as dockerd,
    /// which took its container along. Then it begins again.
    Manager,
}

impl TaskHandle {
    /// Starts the actor.
    pub(crate) fn spawn(
        task: Task,
        origin: Origin,
        controller: Arc<dyn Controller>,
        shared: NodeContext,
    ) -> Self {
        let (commands, receiver) = mpsc::unbounded_channel();
        let status = task.status.clone().unwrap_or_default();
        let desired = task.wanted_state();
        let handle = Self {
            commands,
            controller: Arc::clone(&controller),
            task: Arc::new(task.clone()),
        };
        let actor = TaskActor {
            task,
            desired,
            status,
            is_held: origin == Origin::Held,
            controller,
            shared,
        };
        let span = actor.span();
        let run = async move {
            let mut actor = actor;
            if origin == Origin::Manager {
                actor.begin_again_without_container().await;
            }
            actor.run(receiver).await;
        };
        skep_async::spawn(run.instrument(span));
        handle
    }

    pub(crate) fn controller(&self) -> Arc<dyn Controller> {
        Arc::clone(&self.controller)
    }

    /// Applies the task that a manager sent again.
    pub(crate) fn update(&mut self, task: Task) {
        self.task = Arc::new(task.clone());
        let _ = self.commands.send(Command::Update(Box::new(task)));
    }

    /// Lets a held task continue, because a manager has confirmed it.
    pub(crate) fn release(&self) {
        let _ = self.commands.send(Command::Release);
    }

    /// Stops and removes everything that the task has on this node, and ends the actor.
    pub(crate) async fn remove(self) {
        let (done, removed) = oneshot::channel();
        if self.commands.send(Command::Remove(done)).is_ok() {
            let _ = removed.await;
        }
    }
}
