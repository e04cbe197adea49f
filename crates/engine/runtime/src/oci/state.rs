//! The state of a container that is stored between commands.

use std::fs;
use std::path::{Path, PathBuf};

use oci_spec::runtime::Spec;
use serde::{Deserialize, Serialize};
use skep_files::FileError;

use super::{GlobalOptions, OciError};
use crate::cgroup::{Cgroup, CgroupPaths};
use crate::shim::{load_json, save_json};
use crate::sys::proc;

/// `state.json`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct State {
    pub id: String,
    pub pid: i32,
    pub pid_start: u64,
    pub bundle: PathBuf,
    pub cgroup: CgroupPaths,
}

/// A container's directory below the root.
#[derive(Debug)]
pub(super) struct ContainerDir {
    pub path: PathBuf,
}

impl ContainerDir {
    pub(super) fn of(global: &GlobalOptions, id: &str) -> Result<Self, OciError> {
        let is_good = |c: char| c.is_ascii_alphanumeric() || "_+-.".contains(c);
        if id.is_empty() || id == "." || id == ".." || !id.chars().all(is_good) {
            return Err(OciError::BadId(id.into()));
        }
        Ok(Self {
            path: global.root.join(id),
        })
    }

    pub(super) fn fifo(&self) -> PathBuf {
        self.path.join("start.fifo")
    }

    pub(super) fn config(&self) -> Result<Spec, OciError> {
        Ok(load_json(&self.path.join("config.json"))?)
    }

    pub(super) fn save(&self, state: &State) -> Result<(), OciError> {
        Ok(save_json(&self.path.join("state.json"), state)?)
    }

    pub(super) fn remove(&self) -> Result<(), OciError> {
        Ok(fs::remove_dir_all(&self.path).map_err(FileError::on("remove", &self.path))?)
    }
}

/// A container that exists.
#[derive(Debug)]
pub(super) struct KnownContainer {
    pub directory: ContainerDir,
    pub state: State,
}

impl KnownContainer {
    pub(super) fn load(global: &GlobalOptions, id: &str) -> Result<Self, OciError> {
        let directory = ContainerDir::of(global, id)?;
        let path = directory.path.join("state.json");
        if !path.exists() {
            return Err(OciError::NoContainer);
        }
        Ok(Self {
            state: load_json(&path)?,
            directory,
        })
    }

    pub(super) fn is_alive(&self) -> bool {
        proc::start_time(self.state.pid) == Some(self.state.pid_start)
    }

    pub(super) fn cgroup(&self) -> Cgroup {
        Cgroup::open(self.state.cgroup.clone())
    }

    /// As the specification names it, with runc's `paused` beside.
    pub(super) fn status(&self) -> &'static str {
        match (self.is_alive(), self.directory.fifo().exists()) {
            (false, _) => "stopped",
            (true, true) => "created",
            (true, false) if self.cgroup().is_frozen() => "paused",
            (true, false) => "running",
        }
    }
}

/// Ids of all containers below the root.
pub(super) fn ids(root: &Path) -> Vec<String> {
    let entries = fs::read_dir(root).into_iter().flatten().flatten();
    let mut ids: Vec<String> = entries
        .filter_map(|e| e.file_name().into_string().ok())
        .collect();
    ids.sort();
    ids
}
