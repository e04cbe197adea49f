//! Manages the containers of this host.
//!
//! [`Container`] holds one container's record and state, what belongs to its process, and the clients that wait
//! for its start; [`Containers`] finds containers. What is done with them is in parts, each with the state that
//! it needs: [`Creation`], [`Lifecycle`], [`Streams`], [`Files`], [`Networking`], [`Views`] and [`Steps`]. An
//! operation that changes a container holds its `operation` lock; [`operation`] states the rule. Only the monitor
//! of its shim records its end.

mod bundle;
pub(crate) mod confinement;
mod creation;
mod files;
mod health;
mod lifecycle;
mod networking;
mod operation;
mod phase;
mod plugin;
mod process;
mod registry;
mod restart_policy;
mod shim;
mod spec;
mod status;
mod step;
mod streams;
mod view;
mod waiting_clients;

use std::path::PathBuf;
use std::time::SystemTime;

use parking_lot::{Mutex, MutexGuard};
use skep_plugin::PluginUse;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

pub(crate) use bundle::Bundles;
pub(crate) use creation::Creation;
pub(crate) use files::Files;
pub(crate) use files::images::ContainerImages;
pub(crate) use files::memory_files::MemoryFiles;
pub(crate) use files::mounts::{Mounts, adopted_mounts};
pub(crate) use lifecycle::Lifecycle;
pub(crate) use networking::Networking;
pub(crate) use plugin::{PluginProgram, PluginPrograms, PluginRun};
pub(crate) use registry::Containers;
pub(crate) use restart_policy::Backoff as RestartDelay;
pub(crate) use spec::cdi::Registry as CdiRegistry;
pub(crate) use spec::cgroup_parent::own as own_cgroup_parent;
pub(crate) use spec::defaults::cgroup_v2;
pub(crate) use spec::oci::shared as shared_namespace;
pub(crate) use step::Steps;
pub use step::{Step, StepEnd, StepMount, StepOutput, StepSource};
pub(crate) use streams::Streams;
pub(crate) use streams::exec_records::Execs;
pub(crate) use view::Views;
pub use view::run::ContainerRun;

use crate::background::{blocking, blocking_in_place};
use crate::error::{EngineError, Result};
use crate::events::Events;
use crate::interface::{ContainerStatus, InMemoryFile};
use crate::record::{Record, RunState};

pub(crate) struct Container {
    pub id: String,
    /// `<data root>/containers/<id>`.
    pub dir: PathBuf,
    /// `<exec root>/containers/<id>`.
    pub bundle: PathBuf,
    /// Held by every operation that changes the container; see [`operation`].
    operation: tokio::sync::Mutex<()>,
    /// Held while the endpoints change, also at the container's end. No holder may wait for that end.
    network: tokio::sync::Mutex<()>,
    /// A forced removal is under way. It does not wait for a client's uploads.
    forced_removal: CancellationToken,
    data: Mutex<Data>,
    live: Mutex<LiveState>,
    status: watch::Sender<ContainerStatus>,
    events: Events,
}

struct Data {
    record: Record,
    state: RunState,
    /// The disk has another state, or may have: the last that was to be written was refused.
    unsaved: bool,
    /// The directory is being removed. Nothing is written to it any more.
    closed: bool,
}

/// State that is not stored on disk.
#[derive(Default)]
pub(crate) struct LiveState {
    /// Clients that attached before the start. They are connected before the program runs.
    pub waiting: Vec<waiting_clients::WaitingClient>,
    /// The count of starts when the waiting clients were connected for the next run.
    pub connected: Option<u64>,
    /// Secrets and configs of a task.
    pub files: Vec<InMemoryFile>,
    pub health: Option<health::HealthRecord>,
    /// Cancels the health check and a pending restart.
    pub run: CancellationToken,
    pub backoff: restart_policy::Backoff,
    /// The count of SIGKILLs sent. A pause checks it, because a frozen container cannot die.
    pub kills: u64,
    /// A restart is under way. Its intermediate end does not remove a `--rm` container.
    pub kept: bool,
    /// A user requested the restart that is under way.
    pub comes_back: bool,
    /// Its task has finished, so it is never started again.
    pub retired: bool,
    /// While it runs with one.
    pub log_plugin: Option<PluginUse>,
}

impl std::fmt::Debug for Container {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Container")
            .field("id", &self.id)
            .finish_non_exhaustive()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex
        .try_lock()
        .unwrap_or_else(|| blocking_in_place(|| mutex.lock()))
}

impl Container {
    pub(crate) fn new(
        dir: PathBuf,
        bundle: PathBuf,
        record: Record,
        state: RunState,
        events: Events,
    ) -> Self {
        let container = Self {
            id: record.id.clone(),
            dir,
            bundle,
            operation: tokio::sync::Mutex::default(),
            network: tokio::sync::Mutex::default(),
            forced_removal: CancellationToken::new(),
            data: Mutex::new(Data {
                record,
                state,
                unsaved: false,
                closed: false,
            }),
            live: Mutex::default(),
            status: watch::Sender::default(),
            events,
        };
        container.publish();
        container
    }

    pub(crate) fn record(&self) -> Record {
        lock(&self.data).record.clone()
    }

    pub(crate) fn state(&self) -> RunState {
        lock(&self.data).state.clone()
    }

    /// Borrows the record and the state without copying them.
    pub(crate) fn with<T>(&self, look: impl FnOnce(&Record, &RunState) -> T) -> T {
        let data = lock(&self.data);
        look(&data.record, &data.state)
    }

    pub(crate) fn live(&self) -> MutexGuard<'_, LiveState> {
        lock(&self.live)
    }

    /// Bytes of all its log files.
    pub(crate) async fn log_bytes(&self) -> Result<u64> {
        let config = self.with(|record, _| record.host_config.log_config.clone());
        let path = crate::logs::log_path(&config, &self.id, &self.dir);
        blocking(move || path.as_deref().map_or(0, crate::logs::total_bytes)).await
    }

    /// Changes the state, persists it and notifies watchers.
    pub(crate) fn change_state<T>(&self, change: impl FnOnce(&mut RunState) -> T) -> Result<T> {
        self.change_state_then(change, || {})
    }

    /// Like [`Self::change_state`], but ignores a full disk. It is used for changes that end or release
    /// something. Only the next daemon would miss them.
    pub(crate) fn note_state(&self, change: impl FnOnce(&mut RunState)) {
        if let Err(error) = self.change_state(change) {
            tracing::warn!(container.id = %self.id, %error, "writing the state of a container failed");
        }
    }

    /// Like [`Self::change_state`]. `then` runs after the change is visible and before watchers are
    /// notified.
    pub(crate) fn change_state_then<T>(
        &self,
        change: impl FnOnce(&mut RunState) -> T,
        then: impl FnOnce(),
    ) -> Result<T> {
        let (result, saved) = {
            let mut data = lock(&self.data);
            let before = data.state.clone();
            let result = change(&mut data.state);
            if data.closed || (data.state == before && !data.unsaved) {
                (result, Ok(()))
            } else {
                let runs_on = before.running && data.state.running;
                if runs_on && data.state.network() != before.network() {
                    // What the shim cannot report if the state on disk is damaged. A start does this
                    // itself.
                    data.state.save_copy(&self.bundle);
                }
                let has_policy = restart_policy::is_set(&data.record.host_config.restart_policy);
                let sync = has_policy
                    && (data.unsaved || data.state.restart_intent() != before.restart_intent());
                let saved = data.state.save(&self.dir, sync);
                data.unsaved = saved.is_err();
                (result, saved)
            }
        };
        then();
        self.publish();
        saved.map(|()| result)
    }

    /// Changes the record; nothing changes when the disk refuses.
    pub(crate) fn change_record<T>(&self, change: impl FnOnce(&mut Record) -> T) -> Result<T> {
        let mut data = lock(&self.data);
        if data.closed {
            return Err(EngineError::conflict(self.removal_in_progress()));
        }
        let mut record = data.record.clone();
        let result = change(&mut record);
        record.save(&self.dir)?;
        data.record = record;
        Ok(result)
    }

    /// Sets whether the directory is being removed. Then nothing is written to it.
    fn close(&self, closed: bool) {
        lock(&self.data).closed = closed;
    }

    fn is_closed(&self) -> bool {
        lock(&self.data).closed
    }

    pub(crate) fn refuse_unless_running(&self) -> Result<()> {
        let state = self.state();
        if !state.running {
            return Err(self.not_running());
        }
        if state.restarting {
            return Err(EngineError::conflict(format!(
                "Container {} is restarting, wait until the container is running",
                self.id
            )));
        }
        if state.paused {
            return Err(EngineError::conflict(format!(
                "Container {} is paused, unpause the container before exec",
                self.id
            )));
        }
        Ok(())
    }
}

/// Seconds between two times; zero when the clock went back.
fn seconds_between(from: Option<SystemTime>, to: SystemTime) -> u64 {
    from.and_then(|from| to.duration_since(from).ok())
        .map_or(0, |d| d.as_secs())
}
