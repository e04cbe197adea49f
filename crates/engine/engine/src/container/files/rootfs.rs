//! Gives access to a container's root file system without changing the host's mounts.
//!
//! A dedicated thread enters a new mount namespace, mounts the root, does its work and exits. The
//! kernel unmounts everything with the namespace, so nothing appears in the host's mount table and
//! nothing is left behind.

use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use rustix::fs::CWD;
use rustix::mount::{OpenTreeFlags, open_tree};
use skep_image::tree::WALK_STACK_BYTES;

use crate::container::Container;
use crate::container::files::Files;
use crate::container::files::stopped_root::{self, BoundPath};
use crate::error::{EngineError, Result};

/// How a root file system can be accessed.
#[derive(Debug, Clone)]
pub(crate) enum RootView {
    /// Layers, topmost first, read only: the writable layer is one of them. Any number of readers.
    ReadOnly(Vec<PathBuf>),
    /// With the writable layer: one at a time, and only while the container is stopped.
    Writable { lower: Vec<PathBuf>, dir: PathBuf },
    /// A running container's own, with its mounts.
    Running(i32),
    /// A running container's root without its mounts; see [`hold_root`].
    Held(Arc<OwnedFd>),
    /// One of the first two with the container's mounts in it.
    WithMounts(Box<RootView>, Vec<BoundPath>),
}

impl Files {
    /// How a container's files are read now.
    pub(crate) fn view_to_read(&self, container: &Container) -> Result<RootView> {
        let state = container.state();
        if state.running && state.pid > 0 {
            return Ok(RootView::Running(state.pid));
        }
        self.stopped_root_view(container)
    }
}

/// Runs `work` with the path of the root file system. Blocks.
///
/// A root that has to be mounted is visible only in the thread's mount namespace.
pub(crate) fn with_root<T: Send>(
    view: &RootView,
    scratch: &Path,
    work: impl FnOnce(&Path) -> Result<T> + Send,
) -> Result<T> {
    let (options, read_only) = match view {
        RootView::Running(pid) => return work(&PathBuf::from(format!("/proc/{pid}/root"))),
        RootView::Held(root) => {
            return work(&PathBuf::from(format!(
                "/proc/self/fd/{}",
                root.as_raw_fd()
            )));
        }
        RootView::ReadOnly(layers) => (format!("lowerdir={}", joined(layers)), true),
        RootView::Writable { lower, dir } => {
            clear_volatile_mark(dir)?;
            let options = format!(
                "lowerdir={},upperdir={},workdir={}",
                joined(lower),
                dir.join("upper").display(),
                dir.join("work").display()
            );
            (options, false)
        }
        RootView::WithMounts(root, _) => return with_root(root, scratch, work),
    };
    own_thread(|| {
        enter_private_namespace(scratch)?;
        let fail = |source: nix::Error| EngineError::Io {
            doing: "mount",
            path: scratch.to_owned(),
            source: source.into(),
        };
        let flags = if read_only {
            MsFlags::MS_RDONLY
        } else {
            MsFlags::empty()
        };
        match view {
            // Overlayfs wants two layers at least; one is bound as it is.
            RootView::ReadOnly(layers) if layers.len() == 1 => {
                mount(
                    Some(&layers[0]),
                    scratch,
                    None::<&str>,
                    MsFlags::MS_BIND,
                    None::<&str>,
                )
                .map_err(fail)?;
            }
            _ => mount(
                Some("overlay"),
                scratch,
                Some("overlay"),
                flags,
                Some(options.as_str()),
            )
            .map_err(fail)?,
        }
        work(scratch)
    })
}

/// Lets the writable layer in a container's directory be mounted again after a `volatile` mount, as at the restart of a
/// `--rm` container. The kernel leaves this mark, and refuses the layer while it exists.
pub(crate) fn clear_volatile_mark(dir: &Path) -> Result<()> {
    let mark = dir.join("work/work/incompat");
    skep_files::ignore_not_found(std::fs::remove_dir_all(&mark))
        .map_err(EngineError::io("remove", mark))
}

/// Like [`with_root`], but the container's root is also the thread's root, so that no path leads
/// outside.
pub(crate) fn with_root_as_root<T: Send>(
    view: &RootView,
    scratch: &Path,
    work: impl FnOnce() -> Result<T> + Send,
) -> Result<T> {
    let bound = match view {
        RootView::WithMounts(_, bound) => bound.as_slice(),
        _ => &[],
    };
    // Opened and dropped by the calling thread, which sees the host's files and mounts.
    let sources = bound.iter().map(BoundPath::open);
    let sources = sources.collect::<Result<Vec<_>>>()?;
    let confined = |root: &Path| {
        let mounts = stopped_root::detach(&sources)?;
        let fail = |doing: &'static str| {
            let root = root.to_owned();
            move |source: nix::Error| EngineError::Io {
                doing,
                path: root,
                source: source.into(),
            }
        };
        nix::unistd::chroot(root).map_err(fail("enter"))?;
        nix::unistd::chdir("/").map_err(fail("enter"))?;
        stopped_root::attach(mounts)?;
        work()
    };
    let open = match view {
        RootView::Running(pid) => Some(format!("/proc/{pid}/root")),
        RootView::Held(root) => Some(format!("/proc/self/fd/{}", root.as_raw_fd())),
        _ => None,
    };
    if let Some(root) = open {
        let root = PathBuf::from(root);
        return own_thread(|| {
            let fail = |source: nix::Error| EngineError::Io {
                doing: "leave the root for",
                path: root.clone(),
                source: source.into(),
            };
            unshare(CloneFlags::CLONE_FS).map_err(fail)?;
            confined(&root)
        });
    }
    if let RootView::WithMounts(root, _) = view
        && let RootView::ReadOnly(layers) = &**root
    {
        return own_thread(|| {
            enter_private_namespace(scratch)?;
            confined(&stopped_root::mount_with_places(&joined(layers), scratch)?)
        });
    }
    with_root(view, scratch, confined)
}

/// Like [`with_root_as_root`], for work that removes or replaces files. It runs in a running container's mount namespace:
/// from another one, the kernel lets it unlink a mount point, and the container loses that mount.
pub(super) fn with_root_to_write<T: Send>(
    view: &RootView,
    scratch: &Path,
    work: impl FnOnce() -> Result<T> + Send,
) -> Result<T> {
    let RootView::Running(pid) = view else {
        return with_root_as_root(view, scratch, work);
    };
    let process = PathBuf::from(format!("/proc/{pid}"));
    let enter = || -> std::io::Result<()> {
        let root = std::fs::File::open(process.join("root"))?;
        unshare(CloneFlags::CLONE_FS)?;
        setns(
            std::fs::File::open(process.join("ns/mnt"))?,
            CloneFlags::CLONE_NEWNS,
        )?;
        nix::unistd::fchdir(root)?;
        Ok(nix::unistd::chroot(".")?)
    };
    own_thread(|| {
        enter().map_err(EngineError::io("enter", &process))?;
        work()
    })
}

/// Opens a running container's root without its mounts. The handle stays readable after the container
/// has ended.
pub(in crate::container) fn hold_root(pid: i32) -> Result<RootView> {
    let space = PathBuf::from(format!("/proc/{pid}/ns/mnt"));
    let fail = |error: std::io::Error| EngineError::io("enter", &space)(error);
    let root = own_thread(|| {
        unshare(CloneFlags::CLONE_FS).map_err(|error| fail(error.into()))?;
        let own = std::fs::File::open(&space).map_err(fail)?;
        setns(&own, CloneFlags::CLONE_NEWNS).map_err(|error| fail(error.into()))?;
        let flags = OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC;
        open_tree(CWD, "/", flags).map_err(|error| fail(error.into()))
    })?;
    Ok(RootView::Held(Arc::new(root)))
}

/// Runs `work` with a directory as the thread's root.
pub(in crate::container) fn with_dir_as_root<T: Send>(
    dir: &Path,
    work: impl FnOnce() -> Result<T> + Send,
) -> Result<T> {
    own_thread(|| {
        let fail = |source: nix::Error| EngineError::Io {
            doing: "enter",
            path: dir.to_owned(),
            source: source.into(),
        };
        unshare(CloneFlags::CLONE_FS).map_err(fail)?;
        nix::unistd::chroot(dir).map_err(fail)?;
        nix::unistd::chdir("/").map_err(fail)?;
        work()
    })
}

/// Runs `work` on a thread of its own, which may change its root and namespaces.
fn own_thread<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(WALK_STACK_BYTES);
        let thread = thread.spawn_scoped(scope, work);
        let thread = thread.map_err(EngineError::io("start", "a thread"))?;
        thread.join().unwrap_or_else(|_| {
            Err(EngineError::refused(
                skep_objects::ErrorKind::Internal,
                "a worker thread in a root file system exited early",
            ))
        })
    })
}

fn joined(layers: &[PathBuf]) -> String {
    layers
        .iter()
        .map(|layer| layer.display().to_string())
        .collect::<Vec<_>>()
        .join(":")
}

fn enter_private_namespace(at: &Path) -> Result<()> {
    let fail = |doing: &'static str| {
        move |source: nix::Error| EngineError::Io {
            doing,
            path: at.to_owned(),
            source: source.into(),
        }
    };
    unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_FS)
        .map_err(fail("leave the mount namespace for"))?;
    mount(
        None::<&str>,
        "/",
        None::<&str>,
        MsFlags::MS_REC | MsFlags::MS_PRIVATE,
        None::<&str>,
    )
    .map_err(fail("make mounts private for"))
}
