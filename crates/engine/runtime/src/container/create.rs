//! The creator process. It reads `config.json` and creates the init process, which then configures
//! itself.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::Path;

use oci_spec::runtime::{Linux, Mount, Spec};

use super::error::{Context, CreateError};
use super::init::{self, Init};
use super::namespaces::{Namespaces, write_id_maps};
use super::overlay::OverlaySpec;
use super::report::{self, Report};
use super::state::state_of;
use super::{attributes, idmap, listener, mapped_root};
use crate::cgroup::{Birth, Cgroup, CgroupPaths};
use crate::seccomp::{self, Filter};
use crate::sys::clone::{self, Side};
use crate::sys::socket;

/// The process that creates a container, and is therefore the parent of its init.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Maker<'a> {
    /// The shim, which keeps running. It has the other end of the report's connection, which the init
    /// is not to have.
    Shim(BorrowedFd<'a>),
    /// A fork of the shim for that alone; the init is its sibling.
    Fork,
    /// `skep oci`, which ends and leaves the init behind.
    Command,
}

impl Maker<'_> {
    fn is_fork(self) -> bool {
        matches!(self, Self::Fork)
    }

    /// Whether the init ends with its parent.
    pub(super) fn is_of_shim(self) -> bool {
        !matches!(self, Self::Command)
    }
}

/// Whether a long-lived process can create the container: nothing in this configuration changes the
/// creating process, and no other process is waited for.
pub(crate) fn can_be_created_by_shim(spec: &Spec) -> bool {
    let linux = spec.linux().as_ref();
    let asks = |linux: &Linux| {
        let profile = linux.seccomp().as_ref();
        profile.is_some_and(|profile| profile.listener_path().is_some())
    };
    spec.hooks().is_none()
        && !linux.is_some_and(asks)
        && !spec.mounts().iter().flatten().any(idmap::is_mapped)
        && linux.is_none_or(|linux| {
            Namespaces::plan(linux).is_ok_and(|namespaces| namespaces.are_of_init())
        })
}

/// What a container is made of, beside its configuration.
#[derive(Debug)]
pub(crate) struct Creation<'a> {
    pub id: &'a str,
    pub bundle: &'a Path,
    pub spec: &'a Spec,
    pub overlay: Option<&'a OverlaySpec>,
    pub seccomp_filter: Option<&'a Path>,
    pub console_size: Option<(u16, u16)>,
    /// Standard input, output, error; unused with a terminal.
    pub stdio: [BorrowedFd<'a>; 3],
    pub report: BorrowedFd<'a>,
    /// The init reads a byte here before it executes; the end of file ends it.
    pub gate: BorrowedFd<'a>,
    pub maker: Maker<'a>,
    /// Descriptors from 3 on that the program inherits.
    pub preserve_fds: u32,
}

impl Creation<'_> {
    /// Whether the creator mounts the root, since its owners are mapped.
    pub(super) fn has_mapped_root(&self) -> bool {
        let linux = self.spec.linux().as_ref();
        self.overlay.is_some() && linux.is_some_and(mapped_root::is_wanted)
    }

    /// Whether the init gets the source of a mount from the creator. With a mapped root the init is
    /// unprivileged on the host, and cannot open every path.
    pub(super) fn passes_source(&self, mount: &Mount) -> bool {
        idmap::is_mapped(mount) || (self.has_mapped_root() && idmap::is_bind(mount))
    }

    pub(crate) fn state(&self, status: &'static str, pid: i32) -> String {
        state_of(self.spec, (self.id, self.bundle), status, pid)
    }
}

/// Makes the container; its init reports `Ready` or `Failed` by itself. On an error nothing is left.
///
/// The process has one thread. Unless [`can_be_created_by_shim`], it has no other purpose than this call: it
/// stays in the namespaces that the configuration names.
pub(crate) fn create(creation: &Creation<'_>) -> Result<(i32, CgroupPaths), CreateError> {
    let process = validate(creation.spec)?;
    let default_linux = Linux::default();
    let linux = creation.spec.linux().as_ref().unwrap_or(&default_linux);
    attributes::refuse_unsupported(process, linux)?;
    idmap::check(creation.spec)?;
    let namespaces = Namespaces::plan(linux)?;
    let filter = seccomp::load(creation.seccomp_filter, linux.seccomp().as_ref(), process)?;
    listener::check(
        filter.as_ref().is_some_and(Filter::notifies),
        linux.seccomp().as_ref(),
    )?;
    let cgroups_path = match linux.cgroups_path() {
        Some(path) if !path.as_os_str().is_empty() => path.clone(),
        _ => Path::new("/skep").join(creation.id),
    };
    let cgroup = Cgroup::create(&cgroups_path, linux.resources().as_ref())?;
    let made = create_in(creation, linux, &namespaces, &cgroup, filter.as_ref());
    if made.is_err() {
        // The first error is reported, not errors of the cleanup.
        let _ = cgroup.destroy(std::time::Duration::from_secs(1));
    }
    made.map(|pid| (pid, cgroup.paths().clone()))
}

fn validate(spec: &Spec) -> Result<&oci_spec::runtime::Process, CreateError> {
    let process = spec
        .process()
        .as_ref()
        .ok_or_else(|| CreateError::Config("process property must not be empty".into()))?;
    if process.args().as_ref().is_none_or(Vec::is_empty) {
        return Err(CreateError::Config("args must not be empty".into()));
    }
    if !process.cwd().is_absolute() {
        return Err(CreateError::Config("Cwd must be an absolute path".into()));
    }
    if spec.root().is_none() {
        return Err(CreateError::Config(
            "root property must not be empty".into(),
        ));
    }
    Ok(process)
}

fn create_in(
    creation: &Creation<'_>,
    linux: &Linux,
    namespaces: &Namespaces,
    cgroup: &Cgroup,
    filter: Option<&Filter>,
) -> Result<i32, CreateError> {
    namespaces.enter_existing()?;
    if let Some(overlay) = creation.overlay.filter(|_| creation.has_mapped_root()) {
        let root = creation.spec.root().as_ref().expect("validated before");
        mapped_root::mount(&creation.bundle.join(root.path()), overlay, linux)?;
        mapped_root::give_streams(&creation.stdio, mapped_root::root_of(linux));
    }
    let (ours, theirs) = socket::pair().context(|| "socketpair".into())?;
    let flags = namespaces.new
        | if creation.maker.is_fork() {
            libc::CLONE_PARENT as u64
        } else {
            0
        };
    // SAFETY: one thread, by this function's contract; only namespaces are new.
    let birth = unsafe { cgroup.clone_into(flags) }.context(|| "clone".into())?;
    let pid = match birth.side {
        Side::Child => {
            drop(ours);
            if let Maker::Shim(end) = creation.maker {
                // SAFETY: its owner lives in the other process; it is unused in this one.
                unsafe { clone::close(end) };
            }
            init::run(&Init {
                creation,
                linux,
                namespaces,
                cgroup: cgroup.paths(),
                filter,
                creator: theirs,
            });
        }
        Side::Parent(pid) => pid,
    };
    drop(theirs);
    let profile = linux
        .seccomp()
        .as_ref()
        .filter(|_| filter.is_some_and(Filter::notifies));
    let prepared = set_up_from_outside(creation, namespaces, cgroup, (birth, pid), &ours);
    let done = prepared.and_then(|()| match profile {
        Some(profile) => {
            let state = (
                creation.spec.version().as_str(),
                &*creation.state("creating", pid),
            );
            listener::pass_on(&ours, pid, profile, state)
        }
        None => Ok(()),
    });
    if done.is_err() {
        let _ = clone::kill(pid, libc::SIGKILL);
        if !creation.maker.is_fork() {
            let _ = clone::wait_for(pid);
        }
    }
    done.map(|()| pid)
}

/// What only this side of the clone may do for the init.
fn set_up_from_outside(
    creation: &Creation<'_>,
    namespaces: &Namespaces,
    cgroup: &Cgroup,
    (birth, pid): (Birth, i32),
    init: &OwnedFd,
) -> Result<(), CreateError> {
    let pid_report = Report::Pid {
        pid,
        cgroup: cgroup.paths().clone(),
    };
    report::send(creation.report, &pid_report, None).context(|| "report".into())?;
    if let Some(user) = &namespaces.user {
        write_id_maps(pid, user)?;
    }
    let linux = creation.spec.linux().as_ref();
    cgroup.admit(birth, linux.and_then(|linux| linux.resources().as_ref()))?;
    let mounts = creation.spec.mounts().iter().flatten();
    for mount in mounts.filter(|mount| creation.passes_source(mount)) {
        let tree = idmap::tree(mount, creation.spec, creation.bundle)?;
        socket::send(init.as_fd(), b"tree", Some(tree.as_fd()))
            .context(|| "pass a mount to the init".into())?;
    }
    socket::send(init.as_fd(), b"go", None).context(|| "resume the init process".into())?;
    let Some(hooks) = creation.spec.hooks() else {
        return Ok(());
    };
    if hooks_before_pivot(creation.spec) {
        // Mounted, not yet pivoted. The end of the connection means that the init has reported why.
        let mut buffer = [0; 16];
        if socket::receive(init, &mut buffer)
            .context(|| "wait for the init".into())?
            .0
            > 0
        {
            let state = creation.state("creating", pid);
            super::hooks::run("prestart", hooks.prestart().as_deref(), &state)?;
            super::hooks::run("createRuntime", hooks.create_runtime().as_deref(), &state)?;
            socket::send(init.as_fd(), b"go", None).context(|| "resume the init process".into())?;
        }
    }
    Ok(())
}

/// Whether the init has to wait for this side before it pivots.
pub(super) fn hooks_before_pivot(spec: &Spec) -> bool {
    let any = |hooks: &Option<Vec<oci_spec::runtime::Hook>>| {
        hooks.as_ref().is_some_and(|h| !h.is_empty())
    };
    spec.hooks()
        .as_ref()
        .is_some_and(|h| any(h.prestart()) || any(h.create_runtime()))
}
