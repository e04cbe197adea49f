//! Starts containers on request, and restarts them after they exit. The steps are in `launch`.

use std::sync::Arc;
use std::time::Instant;

use skep_objects::ErrorKind;
use tracing::Instrument;

use super::Lifecycle;
use crate::container::Container;
use crate::container::restart_policy::Backoff;
use crate::container::shim::spawn::StartFailure;
use crate::error::{EngineError, Result};

impl Lifecycle {
    /// Starts a container.
    ///
    /// # Errors
    /// `NotModified` when it runs already; what the kernel refuses, after undoing everything.
    pub(crate) async fn start(self: &Arc<Self>, reference: &str) -> Result<()> {
        let container = self.containers.find(reference)?;
        let marked = || "container is marked for removal and cannot be started".to_owned();
        let _operation = container.operate(reference, marked).await?;
        let state = container.state();
        if state.paused {
            return Err(EngineError::conflict(
                "cannot start a paused container, try unpause instead",
            ));
        }
        if state.running && !state.restarting {
            return Err(EngineError::refused(
                ErrorKind::NotModified,
                "container already started",
            ));
        }
        refuse_retired(&container)?;
        container.live().run.cancel();
        container.live().backoff = Backoff::default();
        container.change_state(|state| {
            state.restarting = false;
            state.running = false;
            state.manually_stopped = false;
            state.restart_count = 0;
        })?;
        self.start_now(&container).await
    }

    /// Starts a stopped container. The caller holds the `operation` lock.
    pub(in crate::container) async fn start_now(
        self: &Arc<Self>,
        container: &Arc<Container>,
    ) -> Result<()> {
        let begun = Instant::now();
        match self.launch(container).instrument(container.span()).await {
            Ok(()) => {
                self.metrics.containers.start.since(begun);
                Ok(())
            }
            // The agent repeats the first start of a task, which a recorded exit would forbid.
            Err(StartFailure {
                error: error @ EngineError::VolumeUnavailable { .. },
                ..
            }) if container.with(|record, state| record.task.is_some() && state.exits == 0) => {
                Err(error)
            }
            Err(StartFailure { error, exit_code }) => {
                let text = error.to_string();
                // The state in memory is correct even if it cannot be written. The first error is
                // reported.
                let _ = container.change_state(|state| {
                    state.running = false;
                    state.restarting = false;
                    state.pid = 0;
                    state.exit_code = exit_code;
                    state.error = text;
                    state.exits += 1;
                    state.endpoints.clear();
                    state.ports.clear();
                    state.netns.clear();
                    state.attachments.clear();
                });
                container.refuse_waiting();
                if container.with(|record, _| record.host_config.auto_remove) {
                    self.remove_behind(container.clone());
                }
                Err(error)
            }
        }
    }
}

/// Refuses to start the container of a task that is over, because the swarm has replaced the task.
fn refuse_retired(container: &Container) -> Result<()> {
    let (comes_back, retired) = {
        let live = container.live();
        (live.comes_back, live.retired)
    };
    container.with(|record, state| match &record.task {
        Some(task) if retired || (state.exits > 0 && !comes_back) => {
            Err(EngineError::conflict(format!(
                "container {} cannot be started again: its task has ended, and service {} has new \
                 ones instead",
                record.name, task.service_name
            )))
        }
        _ => Ok(()),
    })
}
