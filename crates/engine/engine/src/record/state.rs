//! The state of a container: whether it runs, how it exited, and its network state.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use skep_objects::api::container::PortMap;
use skep_objects::api::network::EndpointSettings;

use crate::background::blocking_in_place;
use crate::disk::{load_json, save_json};
use crate::error::{EngineError, Result};

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RunState {
    pub running: bool,
    pub paused: bool,
    pub restarting: bool,
    pub dead: bool,
    pub removing: bool,
    pub oom_killed: bool,
    pub pid: i32,
    pub exit_code: i64,
    pub error: String,
    pub started_at: Option<SystemTime>,
    pub finished_at: Option<SystemTime>,
    /// By the restart policy.
    pub restart_count: i64,
    /// A user stopped it: the restart policy does not start it again.
    pub manually_stopped: bool,
    /// Runs since it was made.
    pub starts: u64,
    /// Ends since it was made.
    pub exits: u64,
    /// By network name, as they are in the kernel while it runs.
    pub endpoints: BTreeMap<String, EndpointSettings>,
    /// Id of the network namespace made for it; empty when it shares another's.
    pub netns: String,
    /// Ports as published while it runs.
    pub ports: PortMap,
    /// Its attachments to the swarm's networks, by network name, while it runs.
    pub attachments: BTreeMap<String, String>,
}

/// Name of the copy of a running container's state in its bundle's directory.
const COPY: &str = "engine.json";

impl RunState {
    /// Loads the state. If it is damaged, the copy beside the shim is used. After a reboot there is no
    /// copy, and no container runs.
    pub(crate) fn load(dir: &Path, bundle: &Path) -> Self {
        match load_json(&dir.join("state.json")) {
            Ok(state) => state,
            Err(error) if error.is_missing_file() => Self::default(),
            Err(error) => match Self::load_copy(bundle) {
                Some(state) => {
                    tracing::warn!(%error, "reading the state of a container failed; using the state saved at its start");
                    state
                }
                None => Self::after_power_loss(dir).unwrap_or_else(|| {
                    tracing::warn!(%error, "reading the state of a container failed; treating it as not running");
                    Self::default()
                }),
            },
        }
    }

    /// An empty file is an unsynced write: the container was started shortly before a power loss. It is loaded as running,
    /// so that it ends with its host like the others.
    fn after_power_loss(dir: &Path) -> Option<Self> {
        let file = std::fs::metadata(dir.join("state.json")).ok()?;
        (file.len() == 0).then(|| Self {
            running: true,
            starts: 1,
            started_at: file.modified().ok(),
            ..Self::default()
        })
    }

    /// The copy beside the shim.
    pub(crate) fn load_copy(bundle: &Path) -> Option<Self> {
        load_json(&bundle.join(COPY)).ok()
    }

    /// What a running container has of networks.
    pub(crate) fn network(&self) -> (String, BTreeMap<String, EndpointSettings>, PortMap) {
        (
            self.netns.clone(),
            self.endpoints.clone(),
            self.ports.clone(),
        )
    }

    /// Stores a copy of the state beside the shim. It preserves the container's network if the state on
    /// disk is damaged.
    pub(crate) fn save_copy(&self, bundle: &Path) {
        if let Err(error) = save_json(&bundle.join(COPY), self, false) {
            tracing::debug!(%error, "state of a container cannot be copied to its runtime files");
        }
    }

    /// With `sync` it is on the disk, also under its name, when this returns.
    pub(crate) fn save(&self, dir: &Path, sync: bool) -> Result<()> {
        let path = dir.join("state.json");
        let is_new = sync && !path.exists();
        save_json(&path, self, sync)?;
        match is_new {
            true => blocking_in_place(|| skep_files::sync_folder(dir))
                .map_err(EngineError::io("sync", dir)),
            false => Ok(()),
        }
    }

    /// The fields that decide after a power loss whether the container is started with the daemon.
    pub(crate) fn restart_intent(&self) -> (bool, bool) {
        (self.starts > 0, self.manually_stopped)
    }

    /// Docker's word for it.
    pub(crate) fn status(&self) -> &'static str {
        match self {
            s if s.removing => "removing",
            s if s.dead => "dead",
            s if s.restarting => "restarting",
            s if s.paused => "paused",
            s if s.running => "running",
            // A failed start does not count as a run.
            s if s.started_at.is_none() => "created",
            _ => "exited",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_torn_state_reads_as_not_running() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("state.json"), b"{\"running\":tr").unwrap();
        assert!(!RunState::load(dir.path(), dir.path()).running);
    }
}
