//! The temporary directory and cgroup of a test's engine.

use std::path::Path;

use anyhow::Result;
use skep_lab::{end_cgroup, unmount_all};
use tempfile::TempDir;

/// A directory, and the name of a cgroup for the engine's containers. Dropping it removes both, with any remaining
/// mounts and processes.
#[derive(Debug)]
pub struct EngineDirectory {
    dir: TempDir,
    cgroup: String,
}

impl EngineDirectory {
    /// Creates one in the system's temporary directory.
    pub fn new() -> Result<Self> {
        let dir = tempfile::tempdir()?;
        let name = dir.path().file_name().unwrap_or_default().to_string_lossy();
        let cgroup = format!("skep-test-{}", name.trim_start_matches('.'));
        Ok(Self { dir, cgroup })
    }

    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    /// The engine's `cgroup_parent`.
    pub fn cgroup(&self) -> &str {
        &self.cgroup
    }
}

impl Drop for EngineDirectory {
    fn drop(&mut self) {
        if let Err(error) = end_cgroup(&self.cgroup) {
            eprintln!("test cleanup failed: {error:#}");
        }
        unmount_all(self.path());
    }
}
