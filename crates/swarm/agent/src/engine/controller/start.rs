//! Starts a task's container, and waits until it is healthy.

use std::sync::atomic::Ordering;
use std::time::Duration;

use skep_engine::{ContainerStatus as EngineStatus, HealthState};
use skep_objects::ErrorKind;
use skep_objects::task_state::START_FAILED;

use super::outcome::has_ended;
use super::{EngineController, fatal, run_to_end};
use crate::engine::container::{container_spec, is_started_by_client};
use crate::engine::files::files;
use crate::engine::project_files::{self, Scope};
use crate::engine::replicated::volume_wait;
use crate::executor::TaskError;
use crate::phase::log_phase;

const ATTACH_TIMEOUT: Duration = Duration::from_secs(60);

impl EngineController {
    pub(super) async fn start_or_restore_files(&self) -> Result<(), TaskError> {
        let started = self.start_container().await;
        if matches!(started, Err(TaskError::Fatal(_) | TaskError::Unhealthy)) {
            // The task may have synced its project files, or a part of them.
            self.host.file_users.forget(&self.task());
            project_files::restore_after(&self.host, &self.task(), &self.dependencies).await;
        }
        started
    }

    async fn start_container(&self) -> Result<(), TaskError> {
        let mut status = self.watch()?;
        if is_started_by_client(&self.task()) {
            let started = status.wait_for(|it| it.starts > 0 || has_ended(it));
            if tokio::time::timeout(ATTACH_TIMEOUT, started).await.is_err() {
                return Err(TaskError::Fatal("no client has attached".to_owned()));
            }
        } else if status.borrow().starts == 0 {
            // After a boot the container is there, and its volumes are not yet.
            let task = self.task();
            self.host.mounted_volumes(&task).await?;
            let writers = &self.host.removed_writers;
            writers.have_stopped(&self.host.engine, &task).await?;
            self.host.file_users.note(&task, &self.host.supervisor);
            let report =
                project_files::copy(&self.host, &task, &self.dependencies, Scope::All).await?;
            *self.project_files.lock() = report;
            if let Some(spec) = container_spec(&task).filter(|_| self.is_inherited) {
                self.host.use_networks(&task).await?;
                let node = self.host.engine.describe_host();
                let files = files(&task, spec, &node, &self.dependencies)?;
                self.host
                    .engine
                    .set_files(&self.name, files)
                    .map_err(fatal)?;
            }
            self.host
                .await_replicated(&task, true, &self.waits_for)
                .await?;
            let engine = self.host.engine.clone();
            let name = self.name.clone();
            let started = run_to_end(async move { engine.start(&name).await });
            match log_phase("start", started).await {
                Err(e) if e.kind() != ErrorKind::NotModified => {
                    let failed = TaskError::Fatal(format!("{START_FAILED}: {e}"));
                    return Err(volume_wait(&e).unwrap_or(failed));
                }
                _ => {}
            }
        }
        let decided = |s: &EngineStatus| has_ended(s) || s.health != HealthState::Starting;
        let status = match log_phase("health", status.wait_for(decided)).await {
            Ok(status) => status.clone(),
            Err(_) => return Err(TaskError::Fatal("container was removed".to_owned())),
        };
        if !has_ended(&status) && status.health == HealthState::None {
            log_phase("listen", self.begin_listening(&status)).await;
            let is_late = self.lacks_listener(status.pid).await;
            self.awaits_listener.store(is_late, Ordering::Relaxed);
        }
        // A container that has ended still passes through RUNNING, and `wait` then reports its
        // exit.
        if !has_ended(&status) && status.health == HealthState::Unhealthy {
            self.stop().await?;
            return Err(TaskError::Unhealthy);
        }
        Ok(())
    }
}
