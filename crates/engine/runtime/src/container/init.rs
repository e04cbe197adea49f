//! The init process: configures itself, then executes the user's program.

use std::collections::VecDeque;
use std::os::fd::{AsFd, OwnedFd};

use oci_spec::runtime::Linux;
use rustix::fs::{Mode, OFlags};

use super::attributes;
use super::create::{Creation, hooks_before_pivot};
use super::error::{Context, CreateError, on};
use super::mounts::{self, MountContext};
use super::namespaces::{Namespaces, UserNamespace};
use super::paths::Root;
use super::process::{
    FilterSetup, PreparedProcess, Stdio, launch, open_console, prepare_process, size_of_console,
};
use super::report::{self, Report};
use super::{devices, rootfs};
use crate::cgroup::CgroupPaths;
use crate::seccomp::Filter;
use crate::sys::clone;
use crate::sys::privilege;
use crate::sys::socket;

/// What the init was cloned with.
pub(super) struct Init<'a> {
    pub creation: &'a Creation<'a>,
    pub linux: &'a Linux,
    pub namespaces: &'a Namespaces,
    pub cgroup: &'a CgroupPaths,
    pub filter: Option<&'a Filter>,
    pub creator: OwnedFd,
}

/// Never returns: executes the program, or reports why not and ends.
pub(super) fn run(init: &Init<'_>) -> ! {
    match set_up(init) {
        Ok(ready) => launch(
            &ready,
            init.creation.report,
            init.creation.gate,
            init.creation.preserve_fds,
        ),
        Err(e) => {
            let _ = report::send(init.creation.report, &Report::Failed(e.for_create()), None);
            clone::exit_now(1)
        }
    }
}

fn set_up<'a>(init: &Init<'a>) -> Result<PreparedProcess<'a>, CreateError> {
    let creation = init.creation;
    let mut mapped = receive_mount_trees(init)?;
    // Prevents other processes in a shared pid namespace from inspecting this one, which still has
    // access to the host.
    privilege::prctl(libc::PR_SET_DUMPABLE, 0).context(|| "prctl".into())?;
    rustix::process::umask(Mode::empty());
    // Uses the host's paths and privileges.
    init.cgroup.enter()?;
    init.namespaces.enter_own()?;
    enter_user_namespace(init)?;
    let may_set_groups = may_set_groups();
    if init.namespaces.new_cgroup {
        privilege::unshare(libc::CLONE_NEWCGROUP).context(|| "unshare cgroup namespace".into())?;
    }
    privilege::new_session().context(|| "setsid".into())?;
    let process = creation
        .spec
        .process()
        .as_ref()
        .expect("validated by the creator");
    let deferred = build_root(init, &mut mapped)?;
    let console = match process.terminal() {
        Some(true) => Some(open_console(
            creation.report,
            creation.console_size.or_else(|| size_of_console(process)),
            true,
        )?),
        _ => None,
    };
    // Before the root, or the mount that it is in, becomes read-only.
    rootfs::ensure_directory(process.cwd())?;
    finish_root(init, &deferred)?;
    attributes::set_personality(init.linux)?;
    let stdio = Stdio {
        pipes: creation.stdio,
        console,
    };
    let filtered = FilterSetup {
        filter: init.filter,
        creator: init.creator.as_fd(),
    };
    let mut ready = prepare_process(process, stdio, filtered, may_set_groups, creation.id)?;
    if let Some(hooks) = creation
        .spec
        .hooks()
        .as_ref()
        .and_then(|h| h.start_container().clone())
    {
        ready.start_hooks = Some((hooks, creation.state("created", own_pid())));
    }
    ready.dies_with_parent = creation.maker.is_of_shim();
    Ok(ready)
}

fn wait_for_creator(init: &Init<'_>) -> Result<(), CreateError> {
    let mut buffer = [0; 16];
    match socket::receive(&init.creator, &mut buffer)
        .context(|| "wait for the parent process".into())?
    {
        // It has failed, and told why.
        (0, _) => clone::exit_now(1),
        _ => Ok(()),
    }
}

/// Waits for the creator to let this process go; before that come the sources of mounts whose ids
/// are mapped, which only the creator may make.
fn receive_mount_trees(init: &Init<'_>) -> Result<VecDeque<OwnedFd>, CreateError> {
    let mut trees = VecDeque::new();
    loop {
        let mut buffer = [0; 16];
        let context = || "wait for the parent process".into();
        match socket::receive(&init.creator, &mut buffer).context(context)? {
            // It has failed, and told why.
            (0, _) => clone::exit_now(1),
            (_, Some(tree)) => trees.push_back(tree),
            (_, None) => return Ok(trees),
        }
    }
}

fn enter_user_namespace(init: &Init<'_>) -> Result<(), CreateError> {
    match &init.namespaces.user {
        None => return Ok(()),
        Some(UserNamespace::New { .. }) => {}
        Some(UserNamespace::Join(path)) => {
            let fd = rustix::fs::open(path, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty())
                .context(on("open", path))?;
            privilege::enter_namespaces(fd.as_fd(), libc::CLONE_NEWUSER)
                .context(on("join user namespace", path))?;
        }
    }
    privilege::set_ids(0, 0, None).context(|| "become root of the user namespace".into())
}

/// The process as the container sees it: 1, but where it shares another's pid namespace.
fn own_pid() -> i32 {
    i32::try_from(std::process::id()).unwrap_or(0)
}

/// Whether this user namespace lets groups be set: one that an unprivileged user made does not.
pub(super) fn may_set_groups() -> bool {
    !std::fs::read_to_string("/proc/self/setgroups").is_ok_and(|text| text.trim() == "deny")
}

fn build_root(
    init: &Init<'_>,
    mapped: &mut VecDeque<OwnedFd>,
) -> Result<Vec<mounts::DeferredReadOnly>, CreateError> {
    let creation = init.creation;
    let root_spec = creation
        .spec
        .root()
        .as_ref()
        .expect("validated by the creator");
    let rootfs_path = creation.bundle.join(root_spec.path());
    // Links on the way to it are the host's own; pivot_root wants them resolved.
    let rootfs_path =
        std::fs::canonicalize(&rootfs_path).context(on("stat rootfs", &rootfs_path))?;
    rootfs::prepare(
        &rootfs_path,
        creation.overlay.filter(|_| !creation.has_mapped_root()),
        init.linux.rootfs_propagation().as_deref(),
    )?;
    let root = Root::open(&rootfs_path).context(on("open", &rootfs_path))?;
    let context = MountContext {
        bundle: creation.bundle,
        rootfs: &rootfs_path,
        cgroup: init.cgroup,
        has_cgroup_namespace: init.namespaces.new_cgroup,
        label: init
            .linux
            .mount_label()
            .as_deref()
            .filter(|label| !label.is_empty()),
    };
    let mut deferred = Vec::new();
    let all_mounts = creation.spec.mounts().as_deref().unwrap_or_default();
    for mount in all_mounts {
        let tree = match creation.passes_source(mount) {
            true => mapped.pop_front(),
            false => None,
        };
        deferred.extend(mounts::create(&root, mount, tree, &context)?);
    }
    let listed = init.linux.devices().as_deref().unwrap_or_default();
    let binds = init.namespaces.user.is_some() || skep_files::in_user_namespace();
    devices::create(&root, listed, all_mounts, binds)?;
    if hooks_before_pivot(creation.spec) {
        socket::send(init.creator.as_fd(), b"mounted", None)
            .context(|| "tell the creator".into())?;
        wait_for_creator(init)?;
    }
    if let Some(hooks) = creation.spec.hooks() {
        let state = creation.state("creating", own_pid());
        super::hooks::run(
            "createContainer",
            hooks.create_container().as_deref(),
            &state,
        )?;
    }
    drop(root);
    rootfs::pivot(&rootfs_path)?;
    rootfs::propagate_root(init.linux.rootfs_propagation().as_deref())?;
    Ok(deferred)
}

fn finish_root(init: &Init<'_>, deferred: &[mounts::DeferredReadOnly]) -> Result<(), CreateError> {
    let spec = init.creation.spec;
    if init.namespaces.has_own_uts() {
        if let Some(name) = spec.hostname().as_ref().filter(|n| !n.is_empty()) {
            rustix::system::sethostname(name.as_bytes())
                .context(|| format!("sethostname {name:?}"))?;
        }
        if let Some(name) = spec.domainname().as_ref().filter(|n| !n.is_empty()) {
            rustix::system::setdomainname(name.as_bytes())
                .context(|| format!("setdomainname {name:?}"))?;
        }
    }
    for (key, value) in init.linux.sysctl().iter().flatten() {
        rootfs::set_sysctl(key, value)?;
    }
    mounts::make_read_only(deferred)?;
    rootfs::protect(init.linux.readonly_paths().as_deref().unwrap_or_default())?;
    rootfs::mask(init.linux.masked_paths().as_deref().unwrap_or_default())?;
    if spec
        .root()
        .as_ref()
        .and_then(oci_spec::runtime::Root::readonly)
        == Some(true)
    {
        rootfs::seal()?;
    }
    Ok(())
}
