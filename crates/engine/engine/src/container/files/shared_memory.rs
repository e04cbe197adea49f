//! Mounts the shareable `/dev/shm` of a container: a tmpfs of the requested size in its bundle. It is
//! unmounted when the container has exited.

use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, umount2};

use crate::error::{EngineError, Result};

/// Where it is, whether mounted or not.
pub(in crate::container) fn place(bundle: &Path) -> PathBuf {
    bundle.join("shm")
}

/// Mounts it in a fresh bundle.
pub(in crate::container) fn mount(bundle: &Path, size_bytes: i64) -> Result<PathBuf> {
    let dir = place(bundle);
    std::fs::create_dir(&dir).map_err(EngineError::io("create", &dir))?;
    let options = format!("mode=1777,size={size_bytes}");
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    nix::mount::mount(Some("shm"), &dir, Some("tmpfs"), flags, Some(&*options))
        .map_err(|error| EngineError::io("mount a tmpfs on", &dir)(error.into()))?;
    Ok(dir)
}

/// Unmounts the tmpfs if there is one. Containers that joined keep theirs. Copies in other mount
/// namespaces disappear when the directory is removed.
pub(in crate::container) fn unmount(bundle: &Path) {
    let dir = place(bundle);
    match umount2(&dir, MntFlags::MNT_DETACH) {
        // EINVAL: it is not a mount, as in the bundles of an older version.
        Ok(()) | Err(Errno::EINVAL | Errno::ENOENT) => {
            let _ = std::fs::remove_dir(&dir);
        }
        Err(error) => {
            tracing::warn!(path = %dir.display(), %error, "unmounting the shared memory of a container failed");
        }
    }
}

/// Removes a bundle and what is mounted in it.
pub(in crate::container) fn remove_bundle(bundle: &Path) -> std::io::Result<()> {
    unmount(bundle);
    std::fs::remove_dir_all(bundle)
}
