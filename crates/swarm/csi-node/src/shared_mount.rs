//! A folder with shared mount propagation: what a driver mounts in its container has to appear on the host.

use std::io;
use std::path::Path;

use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};
use rustix::mount::{MountPropagationFlags, mount_bind, mount_change};

/// Makes the folder a separate shared mount, unless it already is one.
pub(super) fn ensure(folder: &Path) -> io::Result<()> {
    std::fs::create_dir_all(folder)?;
    let found = statx(CWD, folder, AtFlags::empty(), StatxFlags::BASIC_STATS)?;
    let attributes = found.stx_attributes & found.stx_attributes_mask;
    if !attributes.contains(StatxAttributes::MOUNT_ROOT) {
        mount_bind(folder, folder)?;
    }
    Ok(mount_change(folder, MountPropagationFlags::SHARED)?)
}
