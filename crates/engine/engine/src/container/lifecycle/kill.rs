//! Sends signals to containers, stops and restarts them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use skep_objects::ErrorKind;
use skep_runtime::shim::protocol::RefusalKind;
use tracing::Instrument;

use crate::background::blocking;
use crate::container::Container;
use crate::container::lifecycle::Lifecycle;
use crate::container::operation::KILL_TIMEOUT;
use crate::container::shim::ShimConnectionError;
use crate::error::{EngineError, Result};
use crate::signal;

impl Lifecycle {
    /// Sends a signal.
    ///
    /// # Errors
    /// It does not run, or there is no such signal.
    pub(crate) async fn kill(&self, reference: &str, signal: &str) -> Result<()> {
        let in_vain = |error: EngineError| {
            let text = format!("cannot kill container: {reference}: {error}");
            EngineError::refused(error.kind(), text)
        };
        let signal = if signal.is_empty() {
            signal::KILL
        } else {
            signal::parse(signal).map_err(in_vain)?
        };
        let container = self.containers.find(reference).map_err(in_vain)?;
        container.refuse_removed(reference, || {
            format!(
                "cannot kill container: {reference}: {}",
                container.removal_in_progress()
            )
        })?;
        let refuse = |why: &str| {
            EngineError::conflict(format!(
                "cannot kill container: {reference}: container {} {why}",
                container.id
            ))
        };
        let waited = container.state().restarting;
        if waited && !end_restarts(&container, signal).await? {
            return Ok(());
        }
        let state = container.state();
        if !state.running {
            return Err(refuse("is not running"));
        }
        let own_stop_signal = container
            .with(|record, _| signal::parse(&record.config.stop_signal).unwrap_or(signal::TERM));
        if signal == signal::KILL || signal == own_stop_signal {
            container.note_state(|state| state.manually_stopped = true);
        }
        let sent = container.signal(signal, state.exits).await;
        sent.or_else(|error| if waited { Ok(()) } else { Err(error) })
            .map_err(|error| match error {
                ShimConnectionError::Disconnected(_) | ShimConnectionError::Silent => {
                    refuse("is not running")
                }
                ShimConnectionError::Refused(refusal)
                    if matches!(refusal.kind, RefusalKind::NotFound | RefusalKind::Conflict) =>
                {
                    refuse("is not running")
                }
                ShimConnectionError::Refused(refusal) => EngineError::invalid(refusal.message),
            })?;
        if signal == signal::KILL {
            // Docker answers a SIGKILL when the container has ended.
            container.wait_for_end(state.exits, KILL_TIMEOUT).await;
        }
        Ok(())
    }

    /// Stops a container: `signal` or its own, and SIGKILL after `timeout` seconds or its own.
    ///
    /// # Errors
    /// `NotModified` when it does not run.
    pub(crate) async fn stop(
        self: &Arc<Self>,
        reference: &str,
        signal: Option<&str>,
        timeout: Option<i64>,
    ) -> Result<()> {
        let container = self.containers.find(reference)?;
        if !container.state().running {
            // A start under way ends first.
            drop(
                container
                    .operate(reference, || container.removal_in_progress())
                    .await?,
            );
            if !container.state().running {
                return Err(EngineError::refused(
                    ErrorKind::NotModified,
                    "container already stopped",
                ));
            }
        }
        self.stop_container(&container, signal, timeout)
            .instrument(container.span())
            .await
    }

    /// Sends the stop signal, waits for the timeout, then sends SIGKILL. A pending restart is
    /// cancelled.
    pub(in crate::container) async fn stop_container(
        self: &Arc<Self>,
        container: &Arc<Container>,
        signal: Option<&str>,
        timeout: Option<i64>,
    ) -> Result<()> {
        let (own_signal, own_timeout) = container.with(|record, _| {
            (
                record.config.stop_signal.clone(),
                record.config.stop_timeout,
            )
        });
        let wanted = signal
            .filter(|signal| !signal.is_empty())
            .unwrap_or(&own_signal);
        let signal = if wanted.is_empty() {
            signal::TERM
        } else {
            signal::parse(wanted)?
        };
        let timeout = timeout.or(own_timeout);
        let timeout = timeout.unwrap_or(self.config.stop_timeout_seconds);
        let state = container.state();
        if !state.running {
            return Ok(());
        }
        let exits = state.exits;
        container.note_state(|state| state.manually_stopped = true);
        if container.state().restarting {
            let _operation = container.operation.lock().await;
            cancel_restart(container)?;
            if !container.state().running {
                container.publish_event("stop", BTreeMap::new());
                return Ok(());
            }
            // It was just being started again, which forgot the request.
            container.note_state(|state| state.manually_stopped = true);
        }
        if container.state().paused {
            let _ = container.thaw().await;
        }
        let sent = container.signal(signal, exits).await;
        let grace_period = match u64::try_from(timeout) {
            Ok(seconds) => Duration::from_secs(seconds),
            // -1 waits for ever.
            Err(_) => Duration::from_secs(u64::from(u32::MAX)),
        };
        let ended = sent.is_ok() && container.wait_for_end(exits, grace_period).await;
        if !ended && container.state().exits == exits {
            self.end_at_once(container, exits).await?;
        }
        container.publish_event("stop", BTreeMap::new());
        Ok(())
    }

    /// Kills the run after `exits` earlier ones: through its shim, directly, or together with its shim.
    /// A process that the kernel cannot end keeps its shim and stays recorded as running.
    pub(in crate::container) async fn end_at_once(
        self: &Arc<Self>,
        container: &Arc<Container>,
        exits: u64,
    ) -> Result<()> {
        let _ = container.signal(signal::KILL, exits).await;
        if container.wait_for_end(exits, KILL_TIMEOUT).await {
            return Ok(());
        }
        let _ = container.signal_without_shim(signal::KILL, exits).await;
        if container.wait_for_end(exits, KILL_TIMEOUT).await {
            return Ok(());
        }
        let bundle = container.bundle.clone();
        let load = move || skep_runtime::shim::ShimState::load(&bundle);
        let state = blocking(load).await?.ok().flatten();
        if state.is_some_and(|state| state.is_alive()) {
            return Err(EngineError::Shim {
                doing: "stop",
                id: container.id.clone(),
                reason: "its process did not exit".to_owned(),
            });
        }
        self.end_with_shim(container, exits).await;
        Ok(())
    }

    /// Ends a container with its shim, and records that.
    pub(in crate::container) async fn end_with_shim(
        self: &Arc<Self>,
        container: &Arc<Container>,
        exits: u64,
    ) {
        let exit = container.recover().await;
        self.ended(container, exits, &exit).await;
    }

    /// Stops, when it runs, and starts.
    ///
    /// # Errors
    /// As stop and start.
    pub(crate) async fn restart(
        self: &Arc<Self>,
        reference: &str,
        signal: Option<&str>,
        timeout: Option<i64>,
    ) -> Result<()> {
        let container = self.containers.find(reference)?;
        let _back = RestartMark::begin(&container);
        if container.state().running {
            let auto_remove = container.with(|record, _| record.host_config.auto_remove);
            // Docker keeps a --rm container through a restart.
            container.live().kept = auto_remove;
            let stopped = self.stop_container(&container, signal, timeout).await;
            container.live().kept = false;
            stopped?;
        }
        match self.start(reference).await {
            Err(error) if error.kind() != ErrorKind::NotModified => return Err(error),
            _ => {}
        }
        container.publish_event("restart", BTreeMap::new());
        Ok(())
    }
}

/// While this exists, watchers of the container's state know that it will start again.
struct RestartMark<'a>(&'a Container);

impl<'a> RestartMark<'a> {
    /// Marks the container if it runs. A restart does not revive one whose end is final.
    fn begin(container: &'a Container) -> Self {
        container.live().comes_back = container.state().running;
        Self(container)
    }
}

impl Drop for RestartMark<'_> {
    fn drop(&mut self) {
        self.0.live().comes_back = false;
        self.0.publish();
    }
}

/// Cancels a pending restart if the signal would terminate the container, which has no process to receive it.
/// Returns whether the container is running again nevertheless.
async fn end_restarts(container: &Container, signal: i32) -> Result<bool> {
    let own = container.with(|record, _| record.config.stop_signal.clone());
    if signal != signal::KILL && !own.is_empty() && signal::parse(&own)? != signal {
        return Ok(false);
    }
    container.note_state(|state| state.manually_stopped = true);
    let _operation = container.operation.lock().await;
    cancel_restart(container)?;
    Ok(container.state().running)
}

/// Cancels a pending restart. Returns false if the container is running again.
pub(in crate::container) fn cancel_restart(container: &Container) -> Result<bool> {
    if !container.state().restarting {
        return Ok(false);
    }
    container.live().run.cancel();
    container.change_state(|state| {
        state.running = false;
        state.restarting = false;
    })?;
    Ok(true)
}
