//! The root file system of a container in a user namespace.
//!
//! On disk every file has the owner that the container knows. The layers are mounted over themselves with
//! their owners mapped, in a mount namespace that only the container has, and the overlay is made of
//! these. So one image serves every mapping, and a copy or commit of a container's files sees the right
//! owners.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};

use oci_spec::runtime::{Linux, LinuxIdMapping};
use rustix::fs::{FileType, Gid, Uid};

use super::error::{Context, CreateError, on};
use super::idmap;
use super::mounts::{attach, clone_tree};
use super::namespaces::UserNamespace;
use super::overlay::{OverlaySpec, mount_overlay};
use super::paths::host_path;
use super::rootfs;
use crate::sys::mount::{attributes, map_ids, set_attributes};
use crate::sys::privilege;

/// Whether a configuration maps ids in a user namespace.
pub(super) fn is_wanted(linux: &Linux) -> bool {
    let maps = linux.uid_mappings().as_ref();
    maps.is_some_and(|maps| !maps.is_empty())
}

/// Mounts it at `rootfs`. Called by the creator, which has the rights, and stays in a mount namespace
/// of its own.
pub(super) fn mount(
    rootfs: &Path,
    overlay: &OverlaySpec,
    linux: &Linux,
) -> Result<(), CreateError> {
    privilege::unshare(libc::CLONE_NEWNS).context(|| "unshare mount namespace".into())?;
    let root = host_path(Path::new("/")).context(|| "open /".into())?;
    set_attributes(root.as_fd(), true, &attributes(0, 0, libc::MS_SLAVE))
        .context(|| "set the propagation of /".into())?;
    let user = UserNamespace::New {
        uids: linux.uid_mappings().clone().unwrap_or_default(),
        gids: linux.gid_mappings().clone().unwrap_or_default(),
    };
    let mapping = idmap::namespace_of(&user)?;
    // The writable layer and its work directory have to be in one mount.
    let writable = overlay.upper.as_deref().and_then(Path::parent);
    let layers = overlay.lower.iter().map(PathBuf::as_path);
    for layer in layers.chain(writable) {
        show_mapped(layer, mapping.as_fd()).context(on("map the owners of", layer))?;
    }
    let (uid, gid) = root_of(linux);
    // Overlayfs uses the credentials of the mounting process, and the host's root is unprivileged here.
    privilege::make_files_as(uid, gid).context(|| "become root of the container".into())?;
    let mounted = mount_overlay(rootfs, overlay)
        .context(on("mount overlay on", rootfs))
        .and_then(|()| rootfs::write_docker_marks(rootfs).context(on("prepare", rootfs)));
    privilege::make_files_as(0, 0).context(|| "become root again".into())?;
    mounted
}

fn show_mapped(dir: &Path, mapping: BorrowedFd<'_>) -> io::Result<()> {
    let at = host_path(dir)?;
    let tree = clone_tree(at.as_fd(), false)?;
    set_attributes(tree.as_fd(), false, &map_ids(mapping))?;
    attach(&tree, &at)
}

/// User and group of the host that the container's root is.
pub(super) fn root_of(linux: &Linux) -> (u32, u32) {
    let root = |maps: &Option<Vec<LinuxIdMapping>>| {
        let mut maps = maps.iter().flatten();
        maps.find(|map| map.container_id() == 0)
            .map_or(0, LinuxIdMapping::host_id)
    };
    (root(linux.uid_mappings()), root(linux.gid_mappings()))
}

/// The same of a running container, for a process that joins it.
pub(super) fn root_of_process(pid: i32) -> (u32, u32) {
    let root = |file: &str| {
        let text = std::fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
        let mut lines = text.lines().map(str::split_whitespace);
        let outside = lines.find_map(|mut line| (line.next()? == "0").then(|| line.next())?);
        outside.and_then(|id| id.parse().ok()).unwrap_or(0)
    };
    (root("uid_map"), root("gid_map"))
}

/// Changes the owner of the container's stdio pipes, so that it can reopen `/dev/stdout`. Other streams are
/// devices and belong to the host.
pub(super) fn give_streams(streams: &[BorrowedFd<'_>; 3], (uid, gid): (u32, u32)) {
    for stream in streams {
        let stat = rustix::fs::fstat(stream);
        if stat.is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_fifo()) {
            // Without it most programs run all the same.
            let _ = rustix::fs::fchown(stream, Some(Uid::from_raw(uid)), Some(Gid::from_raw(gid)));
        }
    }
}
