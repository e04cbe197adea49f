//! Kills a container's processes and removes its cgroups.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use skep_async::Backoff;
use skep_files::FileError;

use super::files::remove_tree;
use super::{Cgroup, CgroupError, freezer, layout, scope};

impl Cgroup {
    /// Kills every process that is still here and removes the directories. Waits up to `timeout`
    /// for the dying. Gone already counts as done.
    pub(crate) fn destroy(&self, timeout: Duration) -> Result<(), CgroupError> {
        let deadline = Instant::now() + timeout;
        let mut result = Ok(());
        for dir in self.paths.directories() {
            result = result.and(self.remove_directory(dir, deadline));
        }
        scope::remove_leftovers(&self.paths);
        result
    }

    fn remove_directory(&self, dir: &Path, deadline: Instant) -> Result<(), CgroupError> {
        let mut pauses = Backoff::polling(Duration::from_micros(100), Duration::from_millis(20));
        loop {
            match remove_tree(dir) {
                Ok(()) => return Ok(()),
                Err(source)
                    if source.raw_os_error() == Some(libc::EBUSY) && Instant::now() < deadline =>
                {
                    self.kill_all();
                    std::thread::sleep(pauses.next_delay());
                }
                Err(source) => return Err(FileError::on("remove", dir)(source).into()),
            }
        }
    }

    /// Sends SIGKILL to every process here.
    pub(crate) fn kill_all(&self) {
        if let Some(unified) = &self.paths.unified
            && fs::write(unified.join("cgroup.kill"), "1").is_ok()
            && !freezer::is_frozen(&self.paths)
        {
            return;
        }
        for pid in self.pids().unwrap_or_default() {
            // A process that has already exited is not an error.
            let _ = crate::sys::clone::kill(pid, libc::SIGKILL);
        }
        // A frozen version 1 process dies only when thawed.
        let _ = self.thaw();
    }
}

/// Removes the cgroup `cgroups_path` (a parent of containers' ones) from every hierarchy, if nothing is
/// left in it. For the daemon's last step.
pub fn remove_empty(cgroups_path: &Path) -> Result<(), CgroupError> {
    let paths = layout::Layout::of_host()?.paths_for(cgroups_path)?;
    for dir in paths.directories() {
        match fs::remove_dir(dir) {
            Err(e)
                if !matches!(
                    e.raw_os_error(),
                    Some(libc::ENOENT | libc::EBUSY | libc::ENOTEMPTY)
                ) =>
            {
                return Err(FileError::on("remove", dir)(e).into());
            }
            _ => {}
        }
    }
    Ok(())
}
