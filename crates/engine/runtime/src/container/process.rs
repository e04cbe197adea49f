//! A process inside a container, from its standard streams to the execution of its program: the init's, and that
//! of an exec.

use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::path::Path;

use oci_spec::runtime::Process;
use rustix::fs::Mode;

use super::credentials::{self, Capabilities};
use super::error::{Context, CreateError};
use super::report::{self, Report};
use super::{attributes, console, devices, foreign, listener, program};
use crate::open_files;
use crate::seccomp::Filter;
use crate::sys::{clone, privilege};

/// The size that the configuration names.
pub(super) fn size_of_console(process: &Process) -> Option<(u16, u16)> {
    let size = process.console_size()?;
    Some((
        u16::try_from(size.height()).ok()?,
        u16::try_from(size.width()).ok()?,
    ))
}

/// A terminal, its master sent to the requesting process.
pub(super) fn open_console(
    report_to: BorrowedFd<'_>,
    size: Option<(u16, u16)>,
    is_init: bool,
) -> Result<OwnedFd, CreateError> {
    let console = console::open(size).context(|| "open /dev/ptmx".into())?;
    if is_init {
        devices::bind_console(&console.slave).context(|| "bind /dev/console".into())?;
    }
    report::send(report_to, &Report::Terminal, Some(console.master.as_fd()))
        .context(|| "report".into())?;
    Ok(console.slave)
}

/// Standard streams: three descriptors, or a terminal.
pub(super) struct Stdio<'a> {
    pub pipes: [BorrowedFd<'a>; 3],
    pub console: Option<OwnedFd>,
}

/// A process that is configured and ready to execute its program.
pub(super) struct PreparedProcess<'a> {
    program: std::path::PathBuf,
    process: &'a Process,
    pub start_hooks: Option<(Vec<oci_spec::runtime::Hook>, String)>,
    pub dies_with_parent: bool,
}

/// The seccomp filter of a process, and the creator that passes on the filter's listener.
#[derive(Clone, Copy)]
pub(super) struct FilterSetup<'a> {
    pub filter: Option<&'a Filter>,
    pub creator: BorrowedFd<'a>,
}

impl FilterSetup<'_> {
    fn install(self) -> Result<(), CreateError> {
        let Some(filter) = self.filter else {
            return Ok(());
        };
        let installed = privilege::install_filter(&filter.program, filter.flags);
        match installed.context(|| "install seccomp filter".into())? {
            Some(listener) => listener::hand_over(self.creator, listener),
            None => Ok(()),
        }
    }
}

/// Streams, limits, user, rights, working directory, filter; the same for init and exec.
pub(super) fn prepare_process<'a>(
    process: &'a Process,
    stdio: Stdio<'_>,
    filtered: FilterSetup<'_>,
    may_set_groups: bool,
    id: &str,
) -> Result<PreparedProcess<'a>, CreateError> {
    connect_stdio(&stdio, process.user().uid())?;
    // If the kernel has no keyrings, there is nothing to isolate.
    match privilege::join_session_keyring(&format!("_ses.{id}")) {
        Err(e)
            if !matches!(
                e.raw_os_error(),
                Some(libc::ENOSYS | libc::EPERM | libc::EDQUOT)
            ) =>
        {
            return Err(e).context(|| "join session keyring".into());
        }
        _ => {}
    }
    if let Some(score) = process.oom_score_adj() {
        credentials::set_oom_score(score)?;
    }
    attributes::set_labels(process)?;
    attributes::set_io_priority(process)?;
    attributes::set_scheduler(process)?;
    // Nothing is opened from here on: a shim may have more open than the limit allows.
    open_files::restore_original().context(|| "restore the limit of open files".into())?;
    credentials::set_rlimits(process.rlimits().as_deref().unwrap_or_default())?;
    let capabilities = Capabilities::resolve(process.capabilities().as_ref());
    let has_no_new_privileges = process.no_new_privileges() == Some(true);
    capabilities.limit_bounding()?;
    credentials::become_user(process, may_set_groups)?;
    Capabilities::raise_own()?;
    enter_cwd(process.cwd())?;
    let umask = process.user().umask().unwrap_or(0o022);
    rustix::process::umask(Mode::from_raw_mode(umask));
    // Without no_new_privs only a privileged process may install a filter; with it the later the
    // better, for the filter then need not allow what we still do.
    if !has_no_new_privileges {
        filtered.install()?;
    }
    capabilities.take_effect()?;
    if has_no_new_privileges {
        privilege::prctl(libc::PR_SET_NO_NEW_PRIVS, 1).context(|| "set no_new_privs".into())?;
        filtered.install()?;
    }
    // This runs as the container's user, because root's permissions are irrelevant.
    enter_cwd(process.cwd())?;
    let args = process.args().as_deref().unwrap_or_default();
    let env = process.env().as_deref().unwrap_or_default();
    let program = program::find(args.first().map_or("", String::as_str), env)?;
    Ok(PreparedProcess {
        program,
        process,
        start_hooks: None,
        dies_with_parent: false,
    })
}

fn enter_cwd(cwd: &Path) -> Result<(), CreateError> {
    let context = || {
        format!(
            "chdir to cwd ({:?}) set in config.json failed",
            cwd.display().to_string()
        )
    };
    rustix::process::chdir(cwd).context(context)?;
    // A handle of the host's left open would let the working directory be outside.
    match rustix::process::getcwd(Vec::new()) {
        Ok(path) if path.to_bytes().starts_with(b"/") => Ok(()),
        Ok(_) | Err(rustix::io::Errno::NOENT) => Err(CreateError::Config(
            "current working directory is outside of container mount namespace root -- possible container breakout detected".into(),
        )),
        Err(e) => Err(e).context(context),
    }
}

fn connect_stdio(stdio: &Stdio<'_>, uid: u32) -> Result<(), CreateError> {
    let attempt = || -> std::io::Result<()> {
        let fds: [BorrowedFd<'_>; 3] = match &stdio.console {
            Some(slave) => {
                privilege::take_terminal(slave.as_fd())?;
                [slave.as_fd(); 3]
            }
            None => stdio.pipes,
        };
        // A source below 3 would be overwritten before its turn.
        let mut copies = Vec::new();
        for fd in fds {
            copies.push(rustix::io::fcntl_dupfd_cloexec(fd, 3)?);
        }
        for (to, fd) in (0..).zip(&copies) {
            // SAFETY: the descriptors 0 to 2 are owned by nothing in this process.
            unsafe { clone::dup_onto(fd.as_fd(), to)? };
            own_stream(fd, uid)?;
        }
        Ok(())
    };
    attempt().context(|| "connect standard streams".into())
}

/// Lets a user other than root open `/dev/stdout` and its kin again.
fn own_stream(fd: &OwnedFd, uid: u32) -> std::io::Result<()> {
    let stat = rustix::fs::fstat(fd)?;
    let null = rustix::fs::makedev(1, 3);
    if stat.st_uid == uid || stat.st_rdev == null {
        return Ok(());
    }
    match rustix::fs::fchown(fd, Some(rustix::fs::Uid::from_raw(uid)), None) {
        // The owner of a stream on a read-only file system cannot be changed. That is ignored.
        Err(rustix::io::Errno::ROFS | rustix::io::Errno::PERM | rustix::io::Errno::INVAL) => Ok(()),
        other => Ok(other?),
    }
}

/// Reports `Ready`, waits at the gate, executes.
pub(super) fn launch(
    ready: &PreparedProcess<'_>,
    report_to: BorrowedFd<'_>,
    gate: BorrowedFd<'_>,
    preserve_fds: u32,
) -> ! {
    if report::send(report_to, &Report::Ready, None).is_err() {
        clone::exit_now(1);
    }
    let mut byte = [0; 1];
    let let_go = loop {
        match rustix::io::read(gate, &mut byte) {
            Err(rustix::io::Errno::INTR) => {}
            other => break other,
        }
    };
    if !matches!(let_go, Ok(n) if n > 0) {
        clone::exit_now(1);
    }
    if let Some((hooks, state)) = &ready.start_hooks
        && let Err(e) = super::hooks::run("startContainer", Some(hooks), state)
    {
        end_unexecuted(report_to, gate, &e.to_string());
    }
    if ready.dies_with_parent {
        // The container dies with its shim, which collects its log and exit code.
        let _ = privilege::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong);
    }
    let _ = clone::close_on_exec_from(3 + preserve_fds);
    clone::default_signals();
    let args = ready.process.args().as_deref().unwrap_or_default();
    let env = ready.process.env().as_deref().unwrap_or_default();
    let error = program::execute(&ready.program, args, env);
    let (program, reason) = (ready.program.display(), super::error::errno_text(&error));
    let mut text = format!("exec {program}: {reason}");
    if error.raw_os_error() == Some(libc::ENOEXEC)
        && let Some(platforms) = foreign::explain(&ready.program)
    {
        text = format!("{text}: {platforms}");
    }
    end_unexecuted(report_to, gate, &text)
}

/// Too late to fail the creation: the container exits and its log says why. If the gate is
/// bidirectional, the process that opened it gets the reason too.
fn end_unexecuted(report_to: BorrowedFd<'_>, gate: BorrowedFd<'_>, text: &str) -> ! {
    let line = format!("{text}\n");
    // SAFETY: descriptor 2 is the container's standard error.
    let stderr = unsafe { BorrowedFd::borrow_raw(libc::STDERR_FILENO) };
    let _ = rustix::io::write(stderr, line.as_bytes());
    let _ = report::send(report_to, &Report::NotExecuted(text.into()), None);
    let _ = rustix::io::write(gate, text.as_bytes());
    debug_assert!(report_to.as_raw_fd() > 2);
    clone::exit_now(255)
}
