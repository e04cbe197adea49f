//! A folder whose mounts containers can share with the host: what a driver mounts in its container has to appear here.

use std::io;
use std::path::Path;

use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};
use rustix::mount::{MountPropagationFlags, mount_bind, mount_change};

/// Makes the folder a mount of its own that is shared, unless it is one.
pub(super) fn ensure(folder: &Path) -> io::Result<()> {
    std::fs::create_dir_all(folder)?;
    let found = statx(CWD, folder, AtFlags::empty(), StatxFlags::BASIC_STATS)?;
    let attributes = found.stx_attributes & found.stx_attributes_mask;
    if !attributes.contains(StatxAttributes::MOUNT_ROOT) {
        mount_bind(folder, folder)?;
    }
    Ok(mount_change(folder, MountPropagationFlags::SHARED)?)
}
