//! Mounts of plugins on the host.
//!
//! What a plugin mounts below its propagated mount is often user data on another machine. So nothing of a
//! plugin's folder is removed before it is certain that nothing is mounted in it.

use std::path::{Path, PathBuf};

use skep_files::ignore_not_found;
use skep_runtime::device_mount::{self, DeviceMount};

use crate::error::{EngineError, Result};

/// Makes `dir` a mount of its own that plugin and host share.
pub(super) fn share(dir: &Path) -> Result<()> {
    std::fs::create_dir_all(dir).map_err(EngineError::io("create", dir))?;
    if device_mount::is_mounted(dir) {
        return Ok(());
    }
    let mount = DeviceMount {
        source: dir.display().to_string(),
        fs_type: "none".to_owned(),
        // Private first: otherwise the directory below would show the plugin's mounts a second time.
        options: "rbind,rprivate,rshared".to_owned(),
    };
    let mounted = mount.mount(dir);
    mounted.map_err(|error| EngineError::Start(error.to_string()))
}

/// Unmounts everything in a folder; open files stay usable. An error means that something may still be mounted.
pub(super) fn unmount_below(folder: &Path) -> Result<()> {
    for mount in below(folder)?.iter().rev() {
        // It may have gone with another. What counts is whether anything is left.
        let _ = device_mount::unmount(mount);
    }
    match below(folder)?.first() {
        None => Ok(()),
        Some(left) => Err(EngineError::conflict(format!(
            "{} is still mounted",
            left.display()
        ))),
    }
}

/// Removes a folder with all its files, once nothing is mounted in it.
pub(super) fn remove_folder(folder: &Path) -> Result<()> {
    unmount_below(folder)?;
    ignore_not_found(skep_image::tree::remove_all(folder))
        .map_err(EngineError::io("remove", folder))
}

/// Mounts in a folder, in the order in which they were made.
fn below(folder: &Path) -> Result<Vec<PathBuf>> {
    let mounts = skep_files::mountinfo::read()?;
    let folder = match std::fs::canonicalize(folder) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        found => found.map_err(EngineError::io("find", folder))?,
    };
    let points = mounts.into_iter().map(|mount| mount.point);
    Ok(points.filter(|point| point.starts_with(&folder)).collect())
}
