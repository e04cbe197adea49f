//! The actor that runs one task on this node. It takes one step after another. [`step::next`]
//! chooses the action, and [`step::finish_step`] interprets the outcome. Read this file first.

mod handle;

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use skep_objects::swarmkit::task_status::RuntimeStatus as WireRuntimeStatus;
use skep_objects::swarmkit::{Task, TaskState, TaskStatus};
use skep_objects::timestamp::timestamp;
use tokio::sync::mpsc;
use tracing::{Span, debug, info, info_span};

use self::handle::Command;
pub(crate) use self::handle::{Origin, TaskHandle};
use crate::container_names::SharedNames;
use crate::disk::DiskWriter;
use crate::dockerd_sources::DockerdSources;
use crate::drain::DrainGate;
use crate::excluded_tasks::ExcludedTasks;
use crate::executor::{Controller, TaskError, UNHEALTHY};
use crate::heard_networks::HeardNetworks;
use crate::phase::log_phase;
use crate::presence::Presences;
use crate::reporter::Reporter;
use crate::step::{self, Action, StepResult};
use crate::table_source::TableSources;
use crate::task_networks::plain_overlays;

const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// State that all tasks of a node share.
#[derive(Clone, Debug)]
pub(crate) struct NodeContext {
    pub(crate) reporter: Reporter,
    pub(crate) disk: DiskWriter,
    pub(crate) drain: DrainGate,
    pub(crate) presences: Presences,
    pub(crate) sources: TableSources,
    pub(crate) heard: HeardNetworks,
    pub(crate) names: SharedNames,
    pub(crate) dockerd_sources: Arc<Mutex<DockerdSources>>,
    pub(crate) excluded: Arc<Mutex<ExcludedTasks>>,
    /// The period that the manager asked for last.
    pub(crate) heartbeat_period: Arc<Mutex<Duration>>,
}

/// Stops an unhealthy container. This counts as a failure, whatever the exit code.
async fn stop_unhealthy(controller: &dyn Controller) -> Result<(), TaskError> {
    controller.shutdown().await?;
    let (code, cause) = match controller.wait().await {
        Ok(()) => (0, None),
        Err(TaskError::Exit { code, cause, .. }) => (code, cause),
        Err(other) => return Err(other),
    };
    let cause = cause.or_else(|| Some(UNHEALTHY.to_owned()));
    Err(TaskError::Exit {
        code,
        cause,
        out_of_memory: false,
    })
}

struct TaskActor {
    task: Task,
    /// The desired state. It never goes back.
    desired: TaskState,
    status: TaskStatus,
    is_held: bool,
    controller: Arc<dyn Controller>,
    shared: NodeContext,
}

/// Why the work on an action ended.
enum ActionEnd {
    Done(Result<(), TaskError>),
    Command(Option<Command>),
}

impl TaskActor {
    /// The context of log messages about this task, also of those from the engine.
    fn span(&self) -> Span {
        let service = self.task.service_annotations.as_ref();
        let service = service.map_or("", |annotations| annotations.name.as_str());
        info_span!("task", task.id = %self.task.id, service.name = service)
    }

    /// Sets a task back that ran before and has no container. Managers ignore the states that they know already, so to them
    /// it runs all the time.
    async fn begin_again_without_container(&mut self) {
        let ran = TaskState::Preparing..=TaskState::Running;
        if ran.contains(&self.status.task_state())
            && self.controller.status().await.container.is_none()
        {
            debug!("task has no container on this node, starting it from the beginning");
            self.status.state = TaskState::Assigned.into();
            self.status.runtime_status = None;
            self.task.status = Some(self.status.clone());
        }
    }

    async fn run(mut self, mut commands: mpsc::UnboundedReceiver<Command>) {
        self.show_presence();
        loop {
            let action = self.action();
            let begun = Instant::now();
            let end = match action {
                Action::Idle => ActionEnd::Command(commands.recv().await),
                Action::Advance(_) => ActionEnd::Done(Ok(())),
                Action::Prepare | Action::Start | Action::Wait | Action::Shutdown => {
                    self.run_action(action, &mut commands).await
                }
            };
            match end {
                ActionEnd::Done(outcome) => {
                    let result = step::finish_step(self.status.task_state(), action, outcome);
                    if self.advance(result, begun.elapsed()).await {
                        continue;
                    }
                    tokio::select! {
                        () = tokio::time::sleep(RETRY_PAUSE) => {}
                        command = commands.recv() => {
                            if !self.handle_command(command).await {
                                return;
                            }
                        }
                    }
                }
                ActionEnd::Command(command) => {
                    if !self.handle_command(command).await {
                        return;
                    }
                }
            }
        }
    }

    fn show_presence(&self) {
        let state = self.status.task_state();
        self.shared.presences.observe(&self.task.id, state);
    }

    fn action(&self) -> Action {
        if self.is_held {
            return Action::Idle;
        }
        step::next(self.status.task_state(), self.desired)
    }

    /// Runs an action to its end, or until a command requires another action.
    async fn run_action(
        &mut self,
        action: Action,
        commands: &mut mpsc::UnboundedReceiver<Command>,
    ) -> ActionEnd {
        let controller = Arc::clone(&self.controller);
        let (drain, task) = (self.shared.drain.clone(), self.task.clone());
        let presences = self.shared.presences.clone();
        let heard = self.shared.heard.clone();
        let observed = self.status.task_state();
        let mut work = Box::pin(async move {
            let tasks = [&task];
            match action {
                Action::Prepare => controller.prepare().await,
                Action::Start => {
                    heard.wait_for(&plain_overlays(&task)).await;
                    controller.start().await
                }
                Action::Wait => match controller.wait().await {
                    Err(TaskError::Unhealthy) => {
                        tokio::join!(drain.withdraw(&tasks), presences.withdraw(&tasks));
                        stop_unhealthy(&*controller).await
                    }
                    ended => ended,
                },
                Action::Shutdown => {
                    let told = futures::future::join(
                        drain.pass(&task, observed),
                        presences.withdraw(&tasks),
                    );
                    log_phase("drain", told).await;
                    controller.shutdown().await
                }
                Action::Idle | Action::Advance(_) => Ok(()),
            }
        });
        loop {
            tokio::select! {
                outcome = &mut work => return ActionEnd::Done(outcome),
                command = commands.recv() => match command {
                    Some(Command::Update(task)) => {
                        self.update(*task).await;
                        if self.action() != action {
                            debug!(?action, "desired state changed");
                            return ActionEnd::Command(Some(Command::Release));
                        }
                    }
                    Some(Command::Release) => {}
                    end => return ActionEnd::Command(end),
                },
            }
        }
    }

    /// Handles a command. Returns false if the actor must end.
    async fn handle_command(&mut self, command: Option<Command>) -> bool {
        match command {
            Some(Command::Update(task)) => self.update(*task).await,
            Some(Command::Release) => self.is_held = false,
            Some(Command::Remove(done)) => {
                debug!("task removed");
                // dockerd's managers also delete tasks that serve clients.
                self.shared.presences.withdraw(&[&self.task]).await;
                if let Err(error) = self.controller.remove().await {
                    debug!(%error, "task cleanup failed");
                }
                self.shared.disk.remove_task(&self.task.id);
                self.shared.reporter.forget(&self.task.id);
                self.shared.drain.forget(&self.task.id);
                self.shared.presences.forget(&self.task.id);
                let _ = done.send(());
                return false;
            }
            // The worker is gone because the daemon ends. Containers keep running.
            None => return false,
        }
        true
    }

    async fn update(&mut self, mut task: Task) {
        self.is_held = false;
        self.desired = self.desired.max(task.wanted_state());
        task.status = Some(self.status.clone());
        task.desired_state = self.desired.into();
        if task != self.task {
            self.controller.update(&task).await;
            self.shared.disk.set_task(&task);
            self.task = task;
        }
    }

    /// Reports why the task is blocked, unless that was already reported.
    fn explain(&mut self, reason: &str) {
        if self.status.err == reason {
            return;
        }
        debug!(%reason, "task waits");
        self.status.err = reason.into();
        self.status.timestamp = Some(timestamp(SystemTime::now()));
        self.task.status = Some(self.status.clone());
        self.shared.disk.set_status(&self.task.id, &self.status);
        let status = self.status.clone();
        self.shared.reporter.report(&self.task.id, status);
    }

    /// Applies the result of a step that took this long. Returns false if the same action must be
    /// repeated after a pause.
    async fn advance(&mut self, result: StepResult, duration: Duration) -> bool {
        let (state, message, err, exit_code) = match result {
            StepResult::Wait(reason) => {
                self.explain(&reason);
                return false;
            }
            StepResult::Retry(reason) => {
                debug!(%reason, ?duration, "task step failed, trying again");
                return false;
            }
            StepResult::State {
                state,
                message,
                err,
                exit_code,
            } => (state, message, err, exit_code),
        };
        let from = self.status.task_state();
        let mut status = self.status.clone();
        status.state = state.into();
        status.err = err.into();
        if let Some(message) = message {
            status.message = message.into();
        }
        if state >= TaskState::Starting {
            let seen = self.controller.status().await;
            if let Some(mut container) = seen.container {
                if let Some(code) = exit_code {
                    container.exit_code = i32::try_from(code).unwrap_or(i32::MAX);
                }
                status.runtime_status = Some(WireRuntimeStatus::Container(container));
            }
            if let Some(warning) = seen.warning.filter(|_| state == TaskState::Running) {
                status.err = warning.into();
            }
            if let Some(ports) = seen.ports {
                status.port_status = Some(Box::new(ports));
            }
        }
        status.timestamp = Some(timestamp(SystemTime::now()));
        if state == TaskState::Failed || state == TaskState::Rejected {
            info!(task.id = %self.task.id, from = from.name(), to = state.name(),
                err = %status.err, "task failed");
        } else {
            debug!(
                from = from.name(),
                to = state.name(),
                ?duration,
                "task state changed"
            );
        }
        self.status = status;
        self.task.status = Some(self.status.clone());
        self.show_presence();
        self.shared.disk.set_status(&self.task.id, &self.status);
        self.shared
            .reporter
            .report(&self.task.id, self.status.clone());
        true
    }
}
