//! Mounts of type `cgroup`: the cgroup tree as the container may see it.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use oci_spec::runtime::Mount;
use rustix::fs::{Mode, OFlags};

use super::mount_options::MountOptions;
use super::mounts::{MountContext, attach, clone_tree};
use super::paths::{PathKind, Root, by_fd, host_path};
use crate::sys::mount::{attributes, mount, set_attributes};

/// Restrictions on the mounts of the container's own cgroups.
const OWN_CGROUP_FLAGS: u64 =
    libc::MOUNT_ATTR_NOSUID | libc::MOUNT_ATTR_NODEV | libc::MOUNT_ATTR_NOEXEC;

pub(super) fn mount_cgroup(
    root: &Root,
    entry: &Mount,
    options: &MountOptions,
    context: &MountContext<'_>,
) -> io::Result<()> {
    let target = entry.destination();
    if context.cgroup.v1.is_empty() {
        let at = root.ensure(target, PathKind::Directory)?;
        let own = context.cgroup.unified.as_ref();
        if let (Some(dir), false) = (own, context.has_cgroup_namespace) {
            return attach_own_cgroup(dir, &at, options);
        }
        let name = Path::new("cgroup");
        let mounted = mount(name, &by_fd(&at), "cgroup2", options.flags, "");
        return match (mounted, own) {
            // The host's tree is there already, with the host's `/sys` (see `bind_sysfs`), and the kernel
            // mounts it in no place twice. The container's part covers it.
            (Err(error), Some(dir)) if error.raw_os_error() == Some(libc::EBUSY) => {
                attach_own_cgroup(dir, &at, options)
            }
            (mounted, _) => mounted,
        };
    }
    let at = root.ensure(target, PathKind::Directory)?;
    let flags = options.flags & !libc::MS_RDONLY;
    mount(Path::new("tmpfs"), &by_fd(&at), "tmpfs", flags, "mode=755")?;
    drop(at);
    let top = root.find(target)?;
    let (mut links, mut made) = (Vec::new(), BTreeSet::new());
    for (name, dir) in &context.cgroup.v1 {
        let mount_name = mount_name_of(dir, name, context);
        if *mount_name != *name.trim_start_matches("name=") {
            links.push((name.clone(), mount_name.clone()));
        }
        if !made.insert(mount_name.clone()) {
            continue; // mounted together with one before
        }
        // No other process knows this tmpfs yet, so the name refers to what was just created.
        rustix::fs::mkdirat(&top, &mount_name, Mode::from_raw_mode(0o755))?;
        let handle = OFlags::PATH | OFlags::CLOEXEC;
        let at = rustix::fs::openat(&top, &mount_name, handle, Mode::empty())?;
        if context.has_cgroup_namespace {
            let data = if name.starts_with("name=") {
                name.clone()
            } else {
                mount_name.clone()
            };
            mount(Path::new("cgroup"), &by_fd(&at), "cgroup", flags, &data)?;
        } else {
            attach(&clone_tree(host_path(dir)?.as_fd(), false)?, &at)?;
        }
    }
    for (name, mount_name) in links {
        rustix::fs::symlinkat(mount_name, &top, name)?;
    }
    // In one go: every controller below, and the tmpfs itself. A mount that stays writable lets the container
    // lift its own limits.
    let mut set = OWN_CGROUP_FLAGS;
    if options.flags & libc::MS_RDONLY != 0 {
        set |= libc::MOUNT_ATTR_RDONLY;
    }
    set_attributes(top.as_fd(), true, &attributes(set, 0, 0))
}

/// The directory name under `/sys/fs/cgroup`: that of the mount, `cpu,cpuacct` for example.
fn mount_name_of(dir: &Path, name: &str, context: &MountContext<'_>) -> String {
    let together: Vec<&str> = context
        .cgroup
        .v1
        .iter()
        .filter(|(_, d)| d.as_path() == dir)
        .map(|(n, _)| n.as_str())
        .collect();
    match together.as_slice() {
        [_] | [] => name.trim_start_matches("name=").into(),
        several => several.join(","),
    }
}

fn attach_own_cgroup(dir: &Path, at: &OwnedFd, options: &MountOptions) -> io::Result<()> {
    let tree = clone_tree(host_path(dir)?.as_fd(), false)?;
    let set = OWN_CGROUP_FLAGS | options.set;
    set_attributes(tree.as_fd(), false, &attributes(set, 0, 0))?;
    attach(&tree, at)
}
