//! Mounts the root file system, pivots into it and hides what the container must not see.

use std::ffi::CString;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use rustix::mount::{FsMountFlags, FsOpenFlags, MountAttrFlags, UnmountFlags};

use super::error::{Context, CreateError, on};
use super::mount_options::propagation;
use super::mounts::{attach, clone_tree};
use super::overlay::{OverlaySpec, mount_overlay};
use super::paths::{PathKind, Root, host_path, is_device};
use crate::sys::mount::{attributes, set_attributes};

/// Makes `rootfs` a mount of its own, in this process's (new) mount namespace.
pub(crate) fn prepare(
    rootfs: &Path,
    overlay: Option<&OverlaySpec>,
    rootfs_propagation: Option<&str>,
) -> Result<(), CreateError> {
    let kind = match rootfs_propagation.filter(|p| !p.is_empty()) {
        Some(word) => propagation(word).ok_or_else(|| {
            CreateError::Config(format!("rootfsPropagation={word} is not supported"))
        })?,
        None => libc::MS_SLAVE | libc::MS_REC,
    };
    // An unbindable mount cannot become the container's root, so that flag is applied afterwards.
    let kind = match kind & libc::MS_UNBINDABLE {
        0 => kind,
        _ => libc::MS_PRIVATE | (kind & libc::MS_REC),
    };
    // Nothing that is mounted here may reach the host, unless asked for.
    let root = host_path(Path::new("/")).context(|| "open /".into())?;
    set_attributes(
        root.as_fd(),
        kind & libc::MS_REC != 0,
        &attributes(0, 0, kind & !libc::MS_REC),
    )
    .context(|| "set the propagation of /".into())?;
    if kind & libc::MS_SHARED != 0 {
        make_parent_private(rootfs)?;
    }
    match overlay {
        Some(overlay) => {
            mount_overlay(rootfs, overlay).context(on("mount overlay on", rootfs))?;
            match overlay.upper {
                Some(_) if !overlay.is_unmarked => {
                    write_docker_marks(rootfs).context(on("prepare", rootfs))
                }
                _ => Ok(()),
            }
        }
        None => {
            let attempt = || {
                let fd = host_path(rootfs)?;
                attach(&clone_tree(fd.as_fd(), true)?, &fd)
            };
            attempt().context(on("bind", rootfs))
        }
    }
}

/// Creates the files by which programs recognize a Docker container: `/.dockerenv` and `/etc/mtab`.
pub(super) fn write_docker_marks(rootfs: &Path) -> io::Result<()> {
    let root = Root::open(rootfs)?;
    root.ensure(Path::new("/.dockerenv"), PathKind::File)?;
    let etc = root.ensure(Path::new("/etc"), PathKind::Directory)?;
    match rustix::fs::symlinkat("/proc/mounts", &etc, "mtab") {
        Err(Errno::EXIST | Errno::NOTDIR) | Ok(()) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// `pivot_root` refuses a root below a shared mount.
fn make_parent_private(rootfs: &Path) -> Result<(), CreateError> {
    let mounts = skep_files::mountinfo::read().map_err(|error| error.source);
    let mounts = mounts.context(|| "read /proc/self/mountinfo".into())?;
    let parent = mounts
        .iter()
        .filter(|m| m.is_shared && rootfs.starts_with(&m.point))
        .max_by_key(|m| m.point.as_os_str().len());
    if let Some(parent) = parent {
        let attempt = || {
            set_attributes(
                host_path(&parent.point)?.as_fd(),
                false,
                &attributes(0, 0, libc::MS_PRIVATE),
            )
        };
        attempt().context(on("make private", &parent.point))?;
    }
    Ok(())
}

/// Sets the propagation that was asked for on the container's own root, once it is `/`: before that
/// it would be set on what is the host's.
pub(crate) fn propagate_root(rootfs_propagation: Option<&str>) -> Result<(), CreateError> {
    let Some(kind) = rootfs_propagation.and_then(propagation) else {
        return Ok(());
    };
    let root = host_path(Path::new("/")).context(|| "open /".into())?;
    let attr = attributes(0, 0, kind & !libc::MS_REC);
    set_attributes(root.as_fd(), kind & libc::MS_REC != 0, &attr)
        .context(|| "set the propagation of /".into())
}

/// Enters `rootfs` and lets go of everything outside it.
pub(crate) fn pivot(rootfs: &Path) -> Result<(), CreateError> {
    let open = |path: &Path| {
        rustix::fs::open(
            path,
            OFlags::DIRECTORY | OFlags::RDONLY | OFlags::CLOEXEC,
            Mode::empty(),
        )
    };
    let old = open(Path::new("/")).context(|| "open /".into())?;
    let new = open(rootfs).context(on("open", rootfs))?;
    let attempt = || -> Result<(), Errno> {
        rustix::process::fchdir(&new)?;
        rustix::process::pivot_root(".", ".")?;
        // The old root now is mounted over the new one; unmounting it must not reach the host.
        rustix::process::fchdir(&old)?;
        Ok(())
    };
    attempt().context(on("pivot_root to", rootfs))?;
    let detach = || -> io::Result<()> {
        set_attributes(old.as_fd(), true, &attributes(0, 0, libc::MS_SLAVE))?;
        rustix::mount::unmount(".", UnmountFlags::DETACH)?;
        Ok(rustix::process::chdir("/")?)
    };
    detach().context(|| "leave the host's root".into())
}

/// Makes the root mount read-only.
pub(crate) fn seal() -> Result<(), CreateError> {
    let attempt = || {
        set_attributes(
            host_path(Path::new("/"))?.as_fd(),
            false,
            &attributes(libc::MOUNT_ATTR_RDONLY, 0, 0),
        )
    };
    attempt().context(|| "make the root file system read-only".into())
}

/// Hides `paths` of the container: files behind `/dev/null`, directories behind an empty tmpfs.
pub(crate) fn mask(paths: &[String]) -> Result<(), CreateError> {
    if paths.is_empty() {
        return Ok(());
    }
    let null = null_device().context(|| "open /dev/null".into())?;
    let mut empty: Option<OwnedFd> = None;
    for path in paths {
        let mut attempt = || -> io::Result<()> {
            let at = match host_path(Path::new(path)) {
                Err(e)
                    if e.kind() == io::ErrorKind::NotFound
                        || e.raw_os_error() == Some(libc::ENOTDIR) =>
                {
                    return Ok(());
                }
                other => other?,
            };
            if !super::paths::is_directory(&at)? {
                return attach(&clone_tree(null.as_fd(), false)?, &at);
            }
            let tree = match &empty {
                Some(tmpfs) => clone_tree(tmpfs.as_fd(), false)?,
                None => empty_tmpfs()?,
            };
            attach(&tree, &at)?;
            empty.get_or_insert(tree);
            Ok(())
        };
        attempt().context(|| format!("mask path {path:?}"))?;
    }
    Ok(())
}

/// The container's `/dev/null`, if it really is the null device: any other file placed there would
/// be exposed in place of the masked paths.
fn null_device() -> io::Result<OwnedFd> {
    let null = host_path(Path::new("/dev/null"))?;
    match is_device(&null, 1, 3)? {
        true => Ok(null),
        false => Err(io::Error::other("it is not the null device")),
    }
}

/// One read-only tmpfs serves every hidden directory.
fn empty_tmpfs() -> io::Result<OwnedFd> {
    let fs = rustix::mount::fsopen("tmpfs", FsOpenFlags::FSOPEN_CLOEXEC)?;
    rustix::mount::fsconfig_set_string(fs.as_fd(), "nr_inodes", "2")?;
    rustix::mount::fsconfig_create(fs.as_fd())?;
    Ok(rustix::mount::fsmount(
        fs.as_fd(),
        FsMountFlags::FSMOUNT_CLOEXEC,
        MountAttrFlags::MOUNT_ATTR_RDONLY,
    )?)
}

/// Makes `paths` read-only, mounts below them too.
pub(crate) fn protect(paths: &[String]) -> Result<(), CreateError> {
    for path in paths {
        let attempt = || -> io::Result<()> {
            let at = match host_path(Path::new(path)) {
                Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
                other => other?,
            };
            let tree = clone_tree(at.as_fd(), true)?;
            set_attributes(
                tree.as_fd(),
                true,
                &attributes(libc::MOUNT_ATTR_RDONLY, 0, 0),
            )?;
            attach(&tree, &at)
        };
        attempt().context(|| format!("make {path:?} read-only"))?;
    }
    Ok(())
}

/// Ensure that the working directory exists, as every runtime does.
pub(crate) fn ensure_directory(path: &Path) -> Result<(), CreateError> {
    // While the container is built the process's umask is 0.
    let made = std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o755)
        .create(path);
    match made {
        Err(e) if e.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        // On a read-only root the change of directory will say what is wrong.
        Err(e) if e.raw_os_error() == Some(libc::EROFS) => Ok(()),
        other => other.context(on("mkdir", path)),
    }
}

/// Writes `net.ipv4.ip_forward` and the like.
pub(crate) fn set_sysctl(key: &str, value: &str) -> Result<(), CreateError> {
    let path = PathBuf::from("/proc/sys").join(key.replace('.', "/"));
    if CString::new(key).is_err() || key.split(['.', '/']).any(str::is_empty) {
        return Err(CreateError::Config(format!("invalid sysctl {key:?}")));
    }
    let attempt = || {
        use std::io::Write;
        std::fs::OpenOptions::new()
            .write(true)
            .open(&path)?
            .write_all(value.as_bytes())
    };
    attempt().context(|| format!("open {}", path.display()))
}
