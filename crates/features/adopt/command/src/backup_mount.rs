//! A read-only mount of skep's volumes in Docker's directory of volumes, so that a backup of that directory has their data.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::Path;

use rustix::fs::CWD;
use rustix::io::Errno;
use rustix::mount::{MoveMountFlags, UnmountFlags, move_mount, unmount};
use skep_files::FileError;

use crate::error::Result;

/// In Docker's `volumes`. No volume can have this name. Only root may enter it, as with skep's data root.
pub(crate) const FOLDER: &str = "_skep";
/// The mount point in [`FOLDER`].
const POINT: &str = "volumes";

/// Mounts skep's `volumes` in Docker's, unless it is there.
pub(crate) fn ensure(docker: &Path, skep: &Path) -> Result<()> {
    let point = docker.join(FOLDER).join(POINT);
    let inode = |path: &Path| path.metadata().ok().map(|it| (it.dev(), it.ino()));
    if inode(&point) == inode(skep) {
        return Ok(());
    }
    remove(docker)?;
    let created = DirBuilder::new().recursive(true).mode(0o700).create(&point);
    created.map_err(FileError::on("create", &point))?;
    let mounted = skep_runtime::read_only_mount(skep).and_then(|mount| {
        let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH;
        move_mount(mount, "", CWD, &point, flags).map_err(io::Error::from)
    });
    Ok(mounted.map_err(FileError::on("mount", &point))?)
}

/// Removes the mount and its empty directories from Docker's `volumes`.
pub(crate) fn remove(docker: &Path) -> Result<()> {
    let folder = docker.join(FOLDER);
    let point = folder.join(POINT);
    match unmount(&point, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW) {
        Ok(()) | Err(Errno::INVAL | Errno::NOENT) => {}
        Err(error) => return Err(FileError::on("unmount", &point)(error).into()),
    }
    for path in [&point, &folder] {
        match fs::remove_dir(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            removed => removed.map_err(FileError::on("remove", path))?,
        }
    }
    Ok(())
}
