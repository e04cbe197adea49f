//! Reads the host's mount table. A rename cannot cross mounts, and removing a folder would empty what is mounted in it.
//! dockerd bind-mounts its data root onto itself where mounts are not shared, and may leave it so.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::mount::{UnmountFlags, unmount};
use skep_files::FileError;
use skep_files::mountinfo::{self, Mount};

use crate::error::Result;

/// The parent mount, if this is a bind mount of a folder onto itself.
fn self_bind_parent<'m>(mount: &Mount, all: &'m [Mount]) -> Option<&'m Mount> {
    let parent = all.iter().find(|it| it.id == mount.parent)?;
    let place = parent
        .root
        .join(mount.point.strip_prefix(&parent.point).ok()?);
    (parent.device == mount.device && place == mount.root).then_some(parent)
}

/// What is mounted in a folder, or on it, if anything is.
pub(crate) fn within(folder: &Path) -> Result<Option<PathBuf>> {
    let folder = fs::canonicalize(folder).map_err(FileError::on("stat", folder))?;
    Ok(first_within(mountinfo::read()?, &folder))
}

fn first_within(all: Vec<Mount>, folder: &Path) -> Option<PathBuf> {
    let mut points = all.into_iter().map(|mount| mount.point);
    points.find(|point| point.starts_with(folder))
}

/// Where something is mounted whose path has this name in it.
pub(crate) fn named(name: &str) -> Result<Vec<PathBuf>> {
    let points = mountinfo::read()?.into_iter().map(|mount| mount.point);
    let has_name = |point: &PathBuf| point.iter().any(|part| part == name);
    Ok(points.filter(has_name).collect())
}

/// The mount that contains a folder, ignoring bind mounts of folders onto themselves.
fn mount_of(all: &[Mount], folder: &Path) -> Option<u32> {
    let holding = all.iter().filter(|mount| folder.starts_with(&mount.point));
    // Of several mounts on one point, the last is visible.
    let mut mount = holding.max_by_key(|mount| mount.point.components().count())?;
    while let Some(below) = self_bind_parent(mount, all) {
        mount = below;
    }
    Some(mount.id)
}

/// Whether files can be renamed from one folder to the other, once dockerd has stopped.
pub(crate) fn are_together(one: &Path, other: &Path) -> Result<bool> {
    let all = mountinfo::read()?;
    let real = |path: &Path| fs::canonicalize(path).map_err(FileError::on("stat", path));
    Ok(mount_of(&all, &real(one)?) == mount_of(&all, &real(other)?))
}

/// The same, where only the bind mounts in `released` go.
pub(crate) fn can_rename(one: &Path, other: &Path, released: &Path) -> Result<bool> {
    let all = mountinfo::read()?;
    let real = |path: &Path| fs::canonicalize(path).map_err(FileError::on("stat", path));
    let (one, other, released) = (real(one)?, real(other)?, real(released)?);
    let mut staying = all
        .iter()
        .filter(|it| !it.point.starts_with(&released) && self_bind_parent(it, &all).is_some());
    Ok(are_together(&one, &other)?
        && staying.all(|it| one.starts_with(&it.point) == other.starts_with(&it.point)))
}

/// A mount point directly in a folder that is bound onto itself. When that bind mount goes, other files appear there.
pub(crate) fn unstable_in(folder: &Path) -> Result<Option<PathBuf>> {
    let all = mountinfo::read()?;
    let folder = fs::canonicalize(folder).map_err(FileError::on("stat", folder))?;
    let Some(bind) = all
        .iter()
        .find(|it| it.point == folder && self_bind_parent(it, &all).is_some())
    else {
        return Ok(None);
    };
    let inside = || {
        all.iter()
            .filter(|it| it.point.parent() == Some(&folder) && self_bind_parent(it, &all).is_none())
    };
    let is_on = |mount: &Mount, parent: u32| {
        inside().any(|it| it.point == mount.point && it.parent == parent)
    };
    Ok(inside()
        .find(|it| is_on(it, bind.id) != is_on(it, bind.parent))
        .map(|it| it.point.clone()))
}

/// Unmounts bind mounts of a folder, and of folders in it, onto themselves.
pub(crate) fn release(folder: &Path) -> Result<()> {
    let all = mountinfo::read()?;
    let folder = fs::canonicalize(folder).map_err(FileError::on("stat", folder))?;
    let inside = all.iter().filter(|mount| mount.point.starts_with(&folder));
    for mount in inside.filter(|mount| self_bind_parent(mount, &all).is_some()) {
        unmount(&mount.point, UnmountFlags::DETACH)
            .map_err(FileError::on("unmount", &mount.point))?;
    }
    Ok(())
}

/// Unmounts the root file systems that a dockerd leaves when its shutdown times out.
pub(crate) fn release_containers(docker: &Path) -> Result<()> {
    let docker = fs::canonicalize(docker).map_err(FileError::on("stat", docker))?;
    for Mount { point, .. } in mountinfo::read()? {
        let is_classic = point.starts_with(docker.join("overlay2")) && point.ends_with("merged");
        if is_classic || point.parent() == Some(&docker.join("rootfs/overlayfs")) {
            // A propagated mount is gone with its peer, and `--finish` names one that stays.
            let _ = unmount(&point, UnmountFlags::DETACH);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_on_itself_is_no_other_place() {
        let table = b"28 1 254:0 / / rw - ext4 /dev/vda rw\n\
                     30 28 254:0 /var/lib/docker /var/lib/docker rw shared:9 - ext4 /dev/vda rw\n\
                     31 28 254:0 /data/docker /mnt/docker rw - ext4 /dev/vda rw\n\
                     32 28 254:16 / /srv rw - ext4 /dev/vdb rw\n\
                     33 32 254:16 /docker /srv/docker rw - ext4 /dev/vdb rw\n";
        let all = mountinfo::parse(table);
        for (folder, expect) in [
            ("/var/lib/skep", 28),
            ("/var/lib/docker/volumes", 28),
            ("/mnt/docker/volumes", 31),
            ("/srv/docker", 32),
        ] {
            assert_eq!(mount_of(&all, Path::new(folder)), Some(expect), "{folder}");
        }
    }

    #[test]
    fn a_mount_in_a_folder_is_found_whatever_its_name() {
        let table = b"36 35 98:0 / /srv/my\\040data/volumes/db rw - ext4 /dev/vda rw\n\
                      37 35 98:0 / /srv/my rw - ext4 /dev/vdb rw\n";
        let first = |folder: &str| first_within(mountinfo::parse(table), Path::new(folder));
        let inner = Some(PathBuf::from("/srv/my data/volumes/db"));
        assert_eq!(first("/srv/my data"), inner);
        assert_eq!(first("/srv/my data/volumes/db"), inner);
        assert_eq!(first("/srv/my data/volumes/d"), None);
        assert_eq!(first("/srv/my"), Some("/srv/my".into()));
    }
}
