//! Creates the mounts of `config.json` in the container's mount namespace, before its root is entered.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};

use oci_spec::runtime::Mount;
use rustix::fs::{XattrFlags, setxattr};
use rustix::mount::{MoveMountFlags, OpenTreeFlags, UnmountFlags};

use super::cgroup_mount::mount_cgroup;
use super::error::{Context, CreateError};
use super::mount_options::MountOptions;
use super::paths::{PathKind, Root, by_fd, host_path, is_directory};
use crate::cgroup::CgroupPaths;
use crate::sys::mount::{attributes, mount, set_attributes};

/// A mount covers a link at these paths and does not follow it, because Docker replaces such a link. Its target is often
/// in `/run`, which the container may cover with another mount.
const NAME_FILES: [&str; 3] = ["/etc/hostname", "/etc/hosts", "/etc/resolv.conf"];

/// The context that mounts need besides their own options.
#[derive(Debug)]
pub(crate) struct MountContext<'a> {
    /// Relative sources of binds count from here.
    pub bundle: &'a Path,
    /// The container's root, as the host's tree has it in this namespace.
    pub rootfs: &'a Path,
    /// The container's cgroups, for mounts of type `cgroup`.
    pub cgroup: &'a CgroupPaths,
    /// The container has a cgroup namespace of its own.
    pub has_cgroup_namespace: bool,
    /// The SELinux label for tmpfs mounts.
    pub label: Option<&'a str>,
}

/// A mount that becomes read-only once everything is in it.
pub(crate) type DeferredReadOnly = PathBuf;

/// Makes one mount below `root`. A bind whose ids are mapped comes as the tree that was made of it.
pub(crate) fn create(
    root: &Root,
    entry: &Mount,
    mapped: Option<OwnedFd>,
    context: &MountContext<'_>,
) -> Result<Option<DeferredReadOnly>, CreateError> {
    let mut options = MountOptions::parse(entry.options().iter().flatten().map(String::as_str));
    let fs_type = entry.typ().as_deref().unwrap_or("none");
    let done = match fs_type {
        _ if options.is_bind || fs_type == "bind" => {
            mount_bind(root, entry, &options, mapped, context).map(|()| None)
        }
        "cgroup" | "cgroup2" => mount_cgroup(root, entry, &options, context).map(|()| None),
        _ => {
            if let Some(label) = context.label
                && matches!(fs_type, "tmpfs" | "devpts")
            {
                options.data.push(format!("context=\"{label}\""));
            }
            match &options.subpath {
                Some(part) => {
                    mount_subpath(root, entry, fs_type, &options, part, context).map(|()| None)
                }
                None => mount_file_system(root, entry, fs_type, &options).and_then(|later| {
                    if let (Some(label), "mqueue") = (context.label, fs_type) {
                        label_root(&root.find(entry.destination())?, label)?;
                    }
                    Ok(later)
                }),
            }
        }
    };
    done.map_err(|source| mount_error(entry, source))
}

/// Message queues take no label as an option.
fn label_root(mounted: &OwnedFd, label: &str) -> io::Result<()> {
    let value = [label.as_bytes(), b"\0"].concat();
    let flags = XattrFlags::empty();
    Ok(setxattr(by_fd(mounted), "security.selinux", &value, flags)?)
}

pub(super) fn mount_error(entry: &Mount, source: io::Error) -> CreateError {
    let fs_type = entry.typ().as_deref().unwrap_or("none");
    match source.raw_os_error() {
        None => CreateError::Config(source.to_string()),
        Some(_) => CreateError::Mount {
            origin: entry
                .source()
                .as_deref()
                .map_or_else(|| fs_type.into(), |s| s.display().to_string()),
            target: entry.destination().display().to_string(),
            source,
        },
    }
}

fn mount_file_system(
    root: &Root,
    entry: &Mount,
    fs_type: &str,
    options: &MountOptions,
) -> io::Result<Option<DeferredReadOnly>> {
    let target = entry.destination();
    let (at, is_new) = match root.find(target) {
        Ok(at) => (at, false),
        Err(_) => (root.ensure(target, PathKind::Directory)?, true),
    };
    let at = match fs_type {
        // A link here would put the mount where masked paths do not look.
        "proc" | "sysfs" => root.find_plain(target)?,
        _ => at,
    };
    let mut data = options.data.clone();
    if fs_type == "tmpfs" && !is_new && !data.iter().any(|d| d.starts_with("mode=")) {
        // Shows the same permissions as the directory that it covers.
        data.push(format!(
            "mode={:o}",
            rustix::fs::fstat(&at)?.st_mode & 0o7777
        ));
    }
    let mut flags = options.flags;
    // Devices are made in /dev afterwards; and what is copied up needs to be written.
    let is_deferred = fs_type == "tmpfs"
        && flags & libc::MS_RDONLY != 0
        && (target == Path::new("/dev") || options.copies_up);
    if is_deferred {
        flags &= !libc::MS_RDONLY;
    }
    let source = entry.source().as_deref().unwrap_or(Path::new(fs_type));
    let covered = options
        .copies_up
        .then(|| by_fd(&at))
        .map(|p| super::copy_up::Tree::read(&p))
        .transpose()?;
    match mount(source, &by_fd(&at), fs_type, flags, &data.join(",")) {
        // The network is another container's, and so its devices are not this one's to show.
        Err(error) if fs_type == "sysfs" && error.raw_os_error() == Some(libc::EPERM) => {
            return bind_sysfs(&at).map(|()| None);
        }
        done => done?,
    }
    if options.propagation.is_empty() && covered.is_none() {
        return Ok(is_deferred.then(|| target.clone()));
    }
    let mounted = root.find(target)?;
    if let Some(tree) = covered {
        tree.write(&by_fd(&mounted))?;
    }
    propagate(&mounted, &options.propagation)?;
    Ok(is_deferred.then(|| target.clone()))
}

fn bind_sysfs(at: &OwnedFd) -> io::Result<()> {
    let tree = clone_tree(host_path(Path::new("/sys"))?.as_fd(), true)?;
    let read_only = attributes(libc::MOUNT_ATTR_RDONLY, 0, 0);
    set_attributes(tree.as_fd(), true, &read_only)?;
    attach(&tree, at)
}

/// Mounts a directory or a file of a file system. The whole file system is mounted over the
/// container's root for as long as it takes to get hold of the part.
fn mount_subpath(
    root: &Root,
    entry: &Mount,
    fs_type: &str,
    options: &MountOptions,
    part: &Path,
    context: &MountContext<'_>,
) -> io::Result<()> {
    let source = entry.source().as_deref().unwrap_or(Path::new(fs_type));
    let data = options.data.join(",");
    mount(source, context.rootfs, fs_type, options.flags, &data)?;
    let take = || {
        let part = Root::open(context.rootfs)?.find_part(part)?;
        clone_tree(part.as_fd(), true)
    };
    let tree = take();
    rustix::mount::unmount(context.rootfs, UnmountFlags::DETACH)?;
    attach_at(root, entry.destination(), &tree?)
}

/// Puts a detached tree in its place, where a missing file or directory is made to fit it.
fn attach_at(root: &Root, target: &Path, tree: &OwnedFd) -> io::Result<()> {
    let want = if is_directory(tree)? {
        PathKind::Directory
    } else {
        PathKind::File
    };
    let is_name_file = NAME_FILES.iter().any(|file| target == Path::new(file));
    let at = match root.find_no_follow(target) {
        Ok(at) if is_name_file => at,
        _ => root.ensure(target, want)?,
    };
    if is_directory(&at)? != (want == PathKind::Directory) {
        return Err(io::Error::from_raw_os_error(libc::ENOTDIR));
    }
    attach(tree, &at)
}

pub(super) fn propagate(mounted: &OwnedFd, kinds: &[u64]) -> io::Result<()> {
    for kind in kinds {
        let attr = attributes(0, 0, kind & !libc::MS_REC);
        set_attributes(mounted.as_fd(), kind & libc::MS_REC != 0, &attr)?;
    }
    Ok(())
}

fn mount_bind(
    root: &Root,
    entry: &Mount,
    options: &MountOptions,
    mapped: Option<OwnedFd>,
    context: &MountContext<'_>,
) -> io::Result<()> {
    let tree = match mapped {
        Some(tree) => tree,
        None => source_tree(entry, options, context.bundle)?,
    };
    set_bind_attributes(&tree, options)?;
    attach_at(root, entry.destination(), &tree)?;
    // Only an attached mount belongs to a peer group that can be left.
    propagate(&tree, &options.propagation)
}

/// Applies `ro`, `nosuid` and the like to a detached bind mount.
pub(super) fn set_bind_attributes(tree: &OwnedFd, options: &MountOptions) -> io::Result<()> {
    if let Some(attr) = options.tree_attributes() {
        set_attributes(tree.as_fd(), true, &attr)?;
    }
    if let Some(attr) = options.bind_attributes() {
        set_attributes(tree.as_fd(), false, &attr)?;
    }
    Ok(())
}

/// A detached copy of a bind's source.
pub(super) fn source_tree(
    entry: &Mount,
    options: &MountOptions,
    bundle: &Path,
) -> io::Result<OwnedFd> {
    let source = entry.source().clone().unwrap_or_default();
    let mut from = host_path(&bundle.join(source))?;
    if let Some(subpath) = &options.subpath {
        from = Root::at(from).find_part(subpath)?;
    }
    clone_tree(from.as_fd(), options.is_recursive)
}

/// A detached copy of the mount (or the part of one) behind `from`.
pub(crate) fn clone_tree(from: BorrowedFd<'_>, is_recursive: bool) -> io::Result<OwnedFd> {
    let mut flags = OpenTreeFlags::OPEN_TREE_CLONE
        | OpenTreeFlags::OPEN_TREE_CLOEXEC
        | OpenTreeFlags::AT_EMPTY_PATH;
    if is_recursive {
        flags |= OpenTreeFlags::AT_RECURSIVE;
    }
    Ok(rustix::mount::open_tree(from, "", flags)?)
}

/// Puts a detached mount at `at`.
pub(crate) fn attach(tree: &OwnedFd, at: &OwnedFd) -> io::Result<()> {
    let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH | MoveMountFlags::MOVE_MOUNT_T_EMPTY_PATH;
    Ok(rustix::mount::move_mount(tree, "", at, "", flags)?)
}

/// Makes deferred mounts read-only; called with the container's root as `/`.
pub(crate) fn make_read_only(deferred: &[DeferredReadOnly]) -> Result<(), CreateError> {
    for path in deferred {
        let attempt = || {
            let fd = host_path(path)?;
            set_attributes(
                fd.as_fd(),
                false,
                &attributes(libc::MOUNT_ATTR_RDONLY, 0, 0),
            )
        };
        attempt().context(|| format!("make {} read-only", path.display()))?;
    }
    Ok(())
}
