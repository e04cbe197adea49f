//! Controls one task's container. The container's name is derived from the task, so that after a
//! crash each phase finds the results of the ones before.

mod creation;
mod logs;
mod outcome;
mod ports;
mod start;
mod traffic;

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt;
use parking_lot::Mutex;
use skep_async_trait::async_trait;
use skep_engine::ContainerStatus as EngineStatus;
use skep_engine::{EngineError, HealthState, Phase, RemoveOptions};
use skep_objects::ErrorKind;
use skep_objects::jobs::may_complete;
use skep_objects::problems::ENDED_WITH_HOST;
use skep_objects::swarmkit::{
    ContainerStatus, LogSubscriptionOptions, PortStatus, Task, TaskState,
};
use skep_objects::timestamp;
use skep_supervisor::Degradation;
use tokio::sync::watch;
use tracing::{Instrument, debug, warn};

use self::outcome::{exit, has_ended};
use self::ports::published;
use super::Host;
use super::container::container_spec;
use super::joins;
use super::project_files;
use super::pull;
use super::sockets;
use crate::dependencies::Dependencies;
use crate::executor::{Controller, LogStream, RuntimeStatus, TaskError, Usage};
use crate::phase::log_phase;
use skep_template::task::task_name;

const DEFAULT_STOP_GRACE: Duration = Duration::from_secs(10);
/// A shorter pause, such as that of `docker commit`, is not a problem.
const PAUSE_GRACE: Duration = Duration::from_secs(5);

/// Controls one container.
pub(super) struct EngineController {
    host: Arc<Host>,
    task: Mutex<Arc<Task>>,
    name: String,
    dependencies: Dependencies,
    /// Whether the container exists. Log readers wait for it.
    is_created: watch::Sender<bool>,
    /// An earlier daemon has created the container, and had its networks and secrets only in memory.
    is_inherited: bool,
    /// The last reported reason for waiting for a replicated volume.
    waits_for: Mutex<String>,
    project_files: Mutex<project_files::Report>,
    /// See [`ContainerStatus::awaits_listener`].
    awaits_listener: AtomicBool,
}

impl EngineController {
    pub(super) fn new(host: Arc<Host>, task: &Task, dependencies: &Dependencies) -> Self {
        let (name, task) = (task_name(task), &Arc::new(task.clone()));
        let container = host.engine.watch_container(&name);
        let is_created = container.is_ok();
        if container.is_ok_and(|it| it.borrow().pid != 0) {
            project_files::inherit(&host, task);
        }
        host.volume_tasks.note(task, &name);
        if task.wanted_state() == TaskState::Remove {
            host.note_removal(task, &name);
        }
        Self {
            host,
            task: Mutex::new(Arc::clone(task)),
            name,
            dependencies: dependencies.clone(),
            is_created: watch::Sender::new(is_created),
            is_inherited: is_created,
            waits_for: Mutex::default(),
            project_files: Mutex::default(),
            awaits_listener: AtomicBool::new(false),
        }
    }

    fn task(&self) -> Arc<Task> {
        Arc::clone(&self.task.lock())
    }

    fn watch(&self) -> Result<watch::Receiver<EngineStatus>, TaskError> {
        self.host.engine.watch_container(&self.name).map_err(fatal)
    }

    fn grace(&self) -> Duration {
        let task = self.task();
        let spec = container_spec(&task).and_then(|s| s.stop_grace_period.as_ref());
        spec.map_or(DEFAULT_STOP_GRACE, timestamp::duration)
    }

    /// A paused container still counts as running, but does no work.
    fn report_pause(&self) -> Degradation {
        let cause = format!(
            "the container is paused: run `docker unpause {}` on its node",
            self.name
        );
        let status = self.host.supervisor.register("task");
        status
            .degrade_after(PAUSE_GRACE, cause)
            .about("tasks", &self.task().id)
    }

    async fn stop(&self) -> Result<(), TaskError> {
        let seconds = i64::try_from(self.grace().as_secs()).unwrap_or(i64::MAX);
        let engine = self.host.engine.clone();
        let name = self.name.clone();
        let stopped = run_to_end(async move { engine.stop(&name, None, Some(seconds)).await });
        match stopped.await {
            Ok(()) => Ok(()),
            Err(e) if matches!(e.kind(), ErrorKind::NotFound | ErrorKind::NotModified) => Ok(()),
            Err(e) => Err(TaskError::Temporary(e.to_string())),
        }
    }

    /// The container of a storage driver runs for as long as this node's volumes need it.
    async fn outlive_volumes(&self) {
        let runs = |status: watch::Receiver<EngineStatus>| status.borrow().phase == Phase::Running;
        if self.watch().is_ok_and(runs) {
            self.host.outlive_volumes(&self.task().id).await;
        }
    }
}

fn fatal(error: EngineError) -> TaskError {
    TaskError::Fatal(error.to_string())
}

/// Runs a future to its end, even if the caller drops this one. A half-created container would be
/// useless.
async fn run_to_end<T: Send + 'static>(
    work: impl Future<Output = Result<T, EngineError>> + Send + 'static,
) -> Result<T, EngineError> {
    match skep_async::spawn(work.in_current_span()).await {
        Ok(outcome) => outcome,
        Err(error) => Err(EngineError::NotSupported(format!(
            "interrupted operation ({error})"
        ))),
    }
}

#[async_trait]
impl Controller for EngineController {
    async fn update(&self, task: &Task) {
        *self.task.lock() = Arc::new(task.clone());
        if task.wanted_state() == TaskState::Remove {
            self.host.note_removal(task, &self.name);
        }
    }

    async fn prepare(&self) -> Result<(), TaskError> {
        let task = self.task();
        if self.host.engine.watch_container(&self.name).is_ok() {
            self.is_created.send_replace(true);
            self.host.use_networks(&task).await?;
            return Ok(());
        }
        let Some(spec) = container_spec(&task) else {
            return Err(TaskError::Fatal("unsupported runtime".to_owned()));
        };
        let _hold = self.host.engine.images().hold_name(&spec.image);
        let (networks, image) = tokio::join!(
            log_phase("networks", self.host.use_networks(&task)),
            log_phase("image", self.host.puller.ensure(spec)),
        );
        networks?;
        if let Err(error) = image {
            debug!(%error, image = %spec.image, "image cannot be pulled");
            return Err(TaskError::Fatal(pull::task_error(spec, &error)));
        }
        log_phase("container", self.create(&task)).await?;
        self.is_created.send_replace(true);
        Ok(())
    }

    async fn start(&self) -> Result<(), TaskError> {
        self.start_or_restore_files().await
    }

    async fn wait(&self) -> Result<(), TaskError> {
        let mut status = self.watch()?;
        // The task has started it, so a power loss has taken the record of that.
        let now = status.borrow().clone();
        if now.phase == Phase::Created && !has_ended(&now) {
            return Err(TaskError::Exit {
                code: 255,
                cause: Some(ENDED_WITH_HOST.to_owned()),
                out_of_memory: false,
            });
        }
        // After a restart the daemon learns its networks from the tasks on disk.
        if let Err(error) = self.host.use_networks(&self.task()).await {
            warn!(%error, container.name = %self.name, "restoring the network of a running task failed");
        }
        let starts = status.borrow().starts;
        let decided = |s: &EngineStatus| {
            has_ended(s) || s.health == HealthState::Unhealthy || s.starts != starts
        };
        let seen = loop {
            let is_paused = status.borrow().phase == Phase::Paused;
            let _reported = is_paused.then(|| self.report_pause());
            let changed = |s: &EngineStatus| decided(s) || (s.phase == Phase::Paused) != is_paused;
            let task = self.task();
            let seen = tokio::select! {
                seen = status.wait_for(changed) => Ok(seen.map(|it| it.clone())),
                () = self.late_listener(now.pid) => return Err(TaskError::Changed),
                lost = joins::lose_namespace(&self.host.engine, &task) => Err(lost),
                never = project_files::confirm_snapshots(&self.host, self.task()) => match never {},
            };
            match seen {
                Ok(Ok(seen)) if decided(&seen) => break seen,
                Ok(Ok(_)) => {}
                Ok(Err(_)) => return Err(TaskError::Fatal("container was removed".to_owned())),
                Err(lost) => return self.stop().await.and(Err(lost)),
            }
        };
        if has_ended(&seen) {
            self.host.forget_sockets(&self.task().id);
            self.host.file_users.forget(&self.task());
            if let Err(mut error) = exit(&seen) {
                self.project_files.lock().explain_exit(&mut error);
                project_files::restore_after(&self.host, &self.task(), &self.dependencies).await;
                return Err(error);
            }
            // A server also exits with 0 when its host shuts down, and has to be restarted.
            let was_down = self.is_inherited && has_ended(&now);
            let task = self.task();
            return match task.job_iteration.is_none() && may_complete(&task) {
                true if was_down => Err(TaskError::Fatal(ENDED_WITH_HOST.to_owned())),
                true if seen.was_stopped => Err(TaskError::Fatal("container was stopped".into())),
                _ => Ok(()),
            };
        }
        if seen.health == HealthState::Unhealthy {
            return Err(TaskError::Unhealthy);
        }
        Err(TaskError::Changed)
    }

    async fn shutdown(&self) -> Result<(), TaskError> {
        log_phase("open connections", self.finish_requests()).await;
        self.outlive_volumes().await;
        self.host.engine.retire(&self.name);
        let stopped = log_phase("stop", self.stop()).await;
        self.host.file_users.forget(&self.task());
        project_files::restore_after(&self.host, &self.task(), &self.dependencies).await;
        self.host.forget_sockets(&self.task().id);
        stopped
    }

    async fn remove(&self) -> Result<(), TaskError> {
        self.host.note_removal(&self.task(), &self.name);
        self.outlive_volumes().await;
        let stopped = self.stop().await;
        let options = RemoveOptions {
            force: true,
            volumes: true,
            link: false,
        };
        let removed = match self.host.engine.remove(&self.name, options).await {
            Err(e) if e.kind() != ErrorKind::NotFound => Err(fatal(e)),
            _ => Ok(()),
        };
        self.is_created.send_replace(false);
        self.host.release(&self.task().id).await;
        // A container that is still there may run, and then its volumes stay mounted.
        if removed.is_ok() {
            self.host.forget_volumes(&self.task().id);
            self.host.file_users.forget(&self.task());
            self.host.removed_writers.forget(&self.task(), &self.name);
        }
        removed.and(stopped)
    }

    async fn status(&self) -> RuntimeStatus {
        let Ok(run) = self.host.engine.run_of(&self.name) else {
            return RuntimeStatus::default();
        };
        let report = self.project_files.lock().clone();
        let container = ContainerStatus {
            project_files: report.state.into(),
            container_id: run.id,
            pid: run.pid,
            exit_code: i32::try_from(run.exit_code).unwrap_or(i32::MAX),
            writes_volume: run.writes_volume,
            awaits_listener: self.awaits_listener.load(Ordering::Relaxed),
        };
        let mut ports = published(&self.task(), run.ports);
        ports.extend(self.named_port());
        let ports = (!ports.is_empty()).then_some(PortStatus { ports });
        RuntimeStatus {
            container: Some(container),
            ports,
            warning: report.warning,
        }
    }

    async fn usage(&self) -> Option<Usage> {
        let pid = self.watch().ok()?.borrow().pid;
        if pid == 0 {
            return None;
        }
        let stats = self.host.engine.stats(&self.name, false, true).await;
        let stats = stats.ok()?.next().await?;
        let memory = &stats.memory_stats;
        // As in `docker stats`, memory excludes `inactive_file` (`total_inactive_file` with cgroups
        // v1).
        let idle = ["total_inactive_file", "inactive_file"]
            .iter()
            .find_map(|key| memory.stats.get(*key));
        Some(Usage {
            cpu_nanos: stats.cpu_stats.cpu_usage.total_usage,
            memory_bytes: memory.usage.saturating_sub(idle.copied().unwrap_or(0)),
            connections: sockets::connections(pid).await,
        })
    }

    async fn logs(&self, options: &LogSubscriptionOptions) -> Result<LogStream, TaskError> {
        self.read_log(options).await
    }
}
