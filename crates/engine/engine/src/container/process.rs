//! Reaches the process of a container: signals it, freezes it, and cleans up after a shim that is gone.

use std::collections::BTreeMap;

use skep_runtime::cgroup::Cgroup;
use skep_runtime::shim::protocol::Request;
use skep_runtime::shim::{ExitRecord, ShimState};

use super::Container;
use super::shim::{ShimConnection, ShimConnectionError};
use crate::background::blocking;
use crate::error::{EngineError, Result};
use crate::signal;

impl Container {
    /// Sends a signal to the run after `exits` earlier ones, and publishes an event. If the shim does not answer, the
    /// signal is sent without it.
    pub(super) async fn signal(&self, signal: i32, exits: u64) -> Result<(), ShimConnectionError> {
        let connection = match ShimConnection::open(&self.bundle).await {
            Err(ShimConnectionError::Silent) => None,
            connection => Some(connection?),
        };
        self.check_same_run(exits)?;
        if signal == signal::KILL {
            self.live().kills += 1;
            if self.state().paused {
                // A frozen process does not even die.
                let _ = self.thaw().await;
            }
        }
        let request = Request::Signal {
            signal,
            exec: None,
            all: false,
        };
        let sent = match connection {
            Some(mut connection) => connection.call(&request).await,
            None => Err(ShimConnectionError::Silent),
        };
        match sent {
            Err(ShimConnectionError::Silent) => self.signal_without_shim(signal, exits).await?,
            sent => drop(sent?),
        }
        self.publish_event(
            "kill",
            BTreeMap::from([("signal".to_owned(), signal.to_string())]),
        );
        Ok(())
    }

    /// Sends the signal without the shim, and resumes the shim in case it was stopped.
    pub(crate) async fn signal_without_shim(
        &self,
        signal: i32,
        exits: u64,
    ) -> Result<(), ShimConnectionError> {
        self.check_same_run(exits)?;
        let bundle = self.bundle.clone();
        let send = move || {
            let state = skep_runtime::shim::ShimState::load(&bundle).ok().flatten();
            skep_runtime::shim::wake(&bundle);
            state.is_some_and(|state| state.signal(signal))
        };
        match blocking(send).await {
            Ok(true) => Ok(()),
            Ok(false) | Err(_) => Err(ShimConnectionError::Silent),
        }
    }

    /// The shim of the next run has the same socket, and must not get a signal that was meant for this one.
    fn check_same_run(&self, exits: u64) -> Result<(), ShimConnectionError> {
        match self.state().exits == exits {
            true => Ok(()),
            false => Err(ShimConnectionError::Disconnected(
                "the container has exited".to_owned(),
            )),
        }
    }

    /// Freezes a running container, unless it ends or is killed meanwhile.
    pub(super) async fn freeze(&self, exits: u64) -> Result<()> {
        let kills = self.live().kills;
        self.with_cgroup(|cgroup| cgroup.freeze()).await?;
        let mut runs = false;
        self.note_state(|state| {
            runs = state.running && state.exits == exits;
            state.paused = runs;
        });
        if !runs {
            return Err(self.not_running());
        }
        self.publish_event("pause", BTreeMap::new());
        if self.live().kills != kills {
            // A SIGKILL arrived before the container was frozen. A frozen process could not die, so the
            // container is thawed.
            self.thaw().await?;
        }
        Ok(())
    }

    pub(super) async fn thaw(&self) -> Result<()> {
        self.with_cgroup(|cgroup| cgroup.thaw()).await?;
        self.note_state(|state| state.paused = false);
        Ok(())
    }

    /// Works on the cgroups of a running container.
    pub(super) async fn with_cgroup<T: Send + 'static, E: std::fmt::Display + Send + 'static>(
        &self,
        work: impl FnOnce(&Cgroup) -> std::result::Result<T, E> + Send + 'static,
    ) -> Result<T> {
        let (bundle, id) = (self.bundle.clone(), self.id.clone());
        let fail = move |reason: String| EngineError::Shim {
            doing: "control",
            id,
            reason,
        };
        blocking(move || {
            let state = ShimState::load(&bundle).map_err(|error| error.to_string())?;
            let state = state.ok_or_else(|| "it is not running".to_owned())?;
            work(&Cgroup::open(state.cgroup)).map_err(|error| error.to_string())
        })
        .await?
        .map_err(fail)
    }

    /// Subscribes to the shim's events on a new connection. Returns nothing if the shim is gone.
    ///
    /// A shim that does not answer still holds its container. It is woken in case it was stopped, and
    /// monitored. Its late answer is a frame that the monitor ignores.
    pub(super) async fn subscribe(
        &self,
        stream: std::os::unix::net::UnixStream,
    ) -> Option<ShimConnection> {
        let mut connection = ShimConnection::over(stream).ok()?;
        match connection.call(&Request::Subscribe).await {
            Ok(_) => {}
            Err(ShimConnectionError::Silent) => {
                tracing::warn!(container.id = %self.id, "shim of a container is not responding");
                let bundle = self.bundle.clone();
                let _ = blocking(move || skep_runtime::shim::wake(&bundle)).await;
            }
            Err(ShimConnectionError::Disconnected(_) | ShimConnectionError::Refused(_)) => {
                return None;
            }
        }
        Some(connection)
    }

    /// Cleans up after a killed shim. The container has ended in any case.
    pub(super) async fn recover(&self) -> ExitRecord {
        let bundle = self.bundle.clone();
        match blocking(move || skep_runtime::shim::recover(&bundle)).await {
            Ok(Ok(exit)) => exit,
            Ok(Err(error)) => lost(&error),
            Err(error) => lost(&error),
        }
    }
}

/// The exit record for a container whose exit status is unknown.
pub(super) fn lost(error: &dyn std::fmt::Display) -> ExitRecord {
    let now = crate::timestamp::since_epoch(std::time::SystemTime::now());
    ExitRecord {
        code: 255,
        error: Some(error.to_string()),
        finished_at: i64::try_from(now.as_nanos()).unwrap_or(i64::MAX),
        ..ExitRecord::default()
    }
}
