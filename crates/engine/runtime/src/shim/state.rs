//! Reads and writes `state.json`, which outlives the daemon, and `exit.json`, which also outlives the
//! shim.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use skep_files::{Durability, FileError};

use super::ShimError;
use super::spec::files;

/// A running (or created) container, as its shim left it on disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShimState {
    /// The container's id.
    pub id: String,
    /// The init process, in the daemon's pid namespace.
    pub pid: i32,
    /// Start time of `pid` in clock ticks since boot: with the pid it names a process for ever.
    pub pid_start: u64,
    pub shim_pid: i32,
    pub shim_start: u64,
    /// Directories of the container's cgroups, for [`crate::cgroup::Cgroup::open`].
    pub cgroup: crate::cgroup::CgroupPaths,
    /// Nanoseconds since the epoch at which the user's process was let go; `None` while only created.
    pub started_at: Option<i64>,
}

/// How a container, or an exec, ended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExitRecord {
    /// Exit code as Docker counts: 128 + signal for a killed process.
    pub code: i32,
    /// The signal that killed it.
    pub signal: Option<i32>,
    /// The kernel's out-of-memory killer struck in this container.
    #[serde(default)]
    pub oom_killed: bool,
    /// Nanoseconds since the epoch.
    pub finished_at: i64,
    /// Set when the container was never started or its shim was lost: why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl ShimState {
    /// Reads `state.json`; `None` when there is none.
    pub fn load(dir: &Path) -> Result<Option<Self>, ShimError> {
        load_optional(&dir.join(files::STATE))
    }

    pub(crate) fn save(&self, dir: &Path) -> Result<(), ShimError> {
        save_json(&dir.join(files::STATE), self)
    }

    /// The container's init process still exists.
    pub fn is_alive(&self) -> bool {
        crate::sys::proc::start_time(self.pid) == Some(self.pid_start)
    }

    /// Sends a signal to the container's init, past its shim; false when it is gone.
    pub fn signal(&self, signal: i32) -> bool {
        self.is_alive() && crate::sys::clone::kill(self.pid, signal).is_ok()
    }

    pub fn has_shim(&self) -> bool {
        crate::sys::proc::start_time(self.shim_pid) == Some(self.shim_start)
    }
}

impl ExitRecord {
    /// Reads `exit.json`; `None` when the container has not ended.
    pub fn load(dir: &Path) -> Result<Option<Self>, ShimError> {
        load_optional(&dir.join(files::EXIT))
    }

    pub(crate) fn save(&self, dir: &Path) -> Result<(), ShimError> {
        save_json(&dir.join(files::EXIT), self)
    }
}

pub(crate) fn load_json<T: DeserializeOwned>(path: &Path) -> Result<T, ShimError> {
    let bytes = fs::read(path).map_err(FileError::on("read", path))?;
    serde_json::from_slice(&bytes).map_err(|source| ShimError::Json {
        path: path.into(),
        source,
    })
}

fn load_optional<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, ShimError> {
    match load_json(path) {
        Ok(value) => Ok(Some(value)),
        Err(ShimError::File(error)) if error.source.kind() == ErrorKind::NotFound => Ok(None),
        Err(e) => Err(e),
    }
}

/// Writes beside the file and renames, so that a reader sees the old or the new, never a part.
/// Nothing is synced, because these files describe processes, which do not survive a power loss either.
pub(crate) fn save_json<T: Serialize>(path: &Path, value: &T) -> Result<(), ShimError> {
    let bytes = serde_json::to_vec(value).map_err(|source| ShimError::Json {
        path: path.into(),
        source,
    })?;
    let written = skep_files::replace(path, &bytes, 0o666, Durability::Cached);
    Ok(written.map_err(FileError::on("write", path))?)
}
