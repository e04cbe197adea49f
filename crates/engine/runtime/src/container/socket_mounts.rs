//! Replaces bind mounts of deleted sockets in a running container.
//!
//! A bind mount refers to an inode, not to a path. A container outlives the daemon, and the next daemon creates
//! new socket files, so the container would keep a socket without a listener. The kernel refuses to mount on
//! top of a deleted file: the old mount is detached first, and the new one takes its mount point.

use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

use oci_spec::runtime::{Mount, Spec};
use rustix::fs::FileType;
use rustix::io::Errno;
use rustix::mount::UnmountFlags;

use super::error::{Context, CreateError, on};
use super::idmap::is_bind;
use super::mount_options::MountOptions;
use super::mounts::{attach, clone_tree, propagate, set_bind_attributes};
use super::paths::{Root, host_path, is_same_file};
use crate::sys::privilege;

/// Gives the container whose init is `pid` the current file of each of `sockets` that it bind-mounts, with the
/// mount's original options. Returns the paths in the container that were replaced. Blocks.
pub(crate) fn remount_sockets(
    spec: &Spec,
    pid: i32,
    is_alive: impl Fn() -> bool,
    sockets: &[PathBuf],
) -> Result<Vec<PathBuf>, CreateError> {
    let open = |path: &PathBuf| host_path(path).context(on("open", path));
    let sockets = sockets.iter().map(open).collect::<Result<Vec<_>, _>>()?;
    let mut replaced = Vec::new();
    for mount in spec.mounts().iter().flatten().filter(|it| is_bind(it)) {
        // The source may be another name of the socket, as /var/run is of /run.
        let Some(Ok(source)) = mount.source().as_deref().map(host_path) else {
            continue;
        };
        let is_source = |socket: &OwnedFd| is_same_file(socket, &source).is_ok_and(|same| same);
        if !sockets.iter().any(is_source) {
            continue;
        }
        let target = mount.destination();
        let namespace = std::fs::File::open(format!("/proc/{pid}/ns/mnt"));
        // Checked after the open, so that the namespace is not that of a process which reuses the pid.
        if !is_alive() {
            break;
        }
        match namespace.and_then(|namespace| remount(&namespace.into(), mount, &source)) {
            Ok(true) => replaced.push(target.clone()),
            Err(error) if is_alive() => return Err(error).context(on("remount", target)),
            Ok(false) | Err(_) => {}
        }
    }
    Ok(replaced)
}

/// Returns whether the mount was stale and has been replaced.
fn remount(namespace: &OwnedFd, mount: &Mount, source: &OwnedFd) -> io::Result<bool> {
    let options = MountOptions::parse(mount.options().iter().flatten().map(String::as_str));
    let tree = clone_tree(source.as_fd(), false)?;
    set_bind_attributes(&tree, &options)?;
    let host_proc = host_path(Path::new("/proc"))?;
    let replace = || {
        privilege::unshare(libc::CLONE_FS)?;
        privilege::enter_namespaces(namespace.as_fd(), libc::CLONE_NEWNS)?;
        let root = Root::open(Path::new("/"))?;
        let Some(stale) = find_deleted_socket(&root, mount.destination())? else {
            return Ok(false);
        };
        // Unmounted by descriptor: the container could point the path at another mount meanwhile.
        rustix::process::fchdir(&host_proc)?;
        let stale = format!("thread-self/fd/{}", stale.as_raw_fd());
        rustix::mount::unmount(stale, UnmountFlags::DETACH)?;
        attach(&tree, &root.find(mount.destination())?)?;
        propagate(&tree, &options.propagation).map(|()| true)
    };
    // A thread cannot leave the container's namespace again, so it ends with the work.
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, replace)?;
        let panicked = |_| io::Error::other("the thread panicked");
        thread.join().map_err(panicked)?
    })
}

/// Returns nothing for a socket that still exists, and for a mount that the container has removed or covered.
fn find_deleted_socket(root: &Root, path: &Path) -> io::Result<Option<OwnedFd>> {
    let file = match root.find(path) {
        Err(Errno::NOENT | Errno::NOTDIR) => return Ok(None),
        found => found?,
    };
    let stat = rustix::fs::fstat(&file)?;
    let is_socket = FileType::from_raw_mode(stat.st_mode) == FileType::Socket;
    Ok((is_socket && stat.st_nlink == 0).then_some(file))
}
