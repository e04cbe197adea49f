//! The starter: one small process per daemon, which forks a shim for each container.
//!
//! Executing a program of this size costs more than forking a small process that has done so. The starter
//! has one thread and next to no memory, and each shim is a fork of it. It exits when its connection to the
//! daemon closes, which does not affect the shims.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitCode, Stdio};

use rustix::fs::{Mode, OFlags};
use skep_files::FileError;

use super::ShimError;
use super::program::Program;
use super::run;
use super::spec::files;
use crate::open_files;
use crate::sys::clone::{self, Side};
use crate::sys::{privilege, proc, socket};
use crate::systemd::leave_service;

/// The space reserved for a shim's directory argument. Each fork writes its directory there, so that process
/// lists show which container the shim belongs to.
const TITLE_BYTES: usize = 512;

/// The daemon's side: the program, and the process that was made of it.
#[derive(Debug)]
pub(super) struct Starter {
    name: std::path::PathBuf,
    program: Program,
    running: Option<StarterProcess>,
}

#[derive(Debug)]
struct StarterProcess {
    process: Child,
    requests: OwnedFd,
}

impl Starter {
    /// Seals the program. What is started later is the same one, even when an upgrade has put another file
    /// in its place.
    pub(super) fn new(program: &Path) -> Self {
        Self {
            name: program.into(),
            program: Program::seal(program),
            running: None,
        }
    }

    /// Requests a shim for `dir`. Its first output goes to `ready`.
    pub(super) fn start_shim(
        &mut self,
        dir: &Path,
        ready: BorrowedFd<'_>,
    ) -> Result<(), ShimError> {
        let dir = dir.as_os_str().as_bytes();
        if let Some(running) = &self.running {
            // It may have been stopped by a signal, like a shim.
            let _ = clone::kill(running.process.id().cast_signed(), libc::SIGCONT);
            if socket::send(running.requests.as_fd(), dir, Some(ready)).is_ok() {
                return Ok(());
            }
            self.end();
        }
        let running = self.start()?;
        let running = self.running.insert(running);
        socket::send(running.requests.as_fd(), dir, Some(ready)).map_err(ShimError::Ready)
    }

    /// Safe in a threaded process: nothing of ours runs between fork and exec.
    fn start(&self) -> Result<StarterProcess, ShimError> {
        let fail = |source| ShimError::Spawn {
            program: self.name.clone(),
            source,
        };
        let (requests, theirs) = socket::pair().map_err(fail)?;
        let process = Command::new(self.program.path())
            .arg0(&self.name)
            .arg("shim")
            .arg(" ".repeat(TITLE_BYTES))
            .args(open_files::original().map(|limit| limit.to_string()))
            .current_dir("/")
            .env_clear()
            // The host's time, in which some log drivers write.
            .envs(std::env::var_os("TZ").map(|zone| ("TZ", zone)))
            .stdin(Stdio::from(theirs))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .map_err(fail)?;
        // It waits for the first request, so every shim is forked where the starter is now.
        leave_service(process.id().cast_signed());
        Ok(StarterProcess { process, requests })
    }

    /// Reaps one that was killed.
    fn end(&mut self) {
        if let Some(mut running) = self.running.take() {
            let _ = running.process.kill();
            let _ = running.process.wait();
        }
    }
}

/// Whether this argument is not a directory but selects the starter role.
pub(super) fn is_starter(dir: &Path) -> bool {
    let bytes = dir.as_os_str().as_bytes();
    bytes.len() == TITLE_BYTES && bytes.iter().all(|byte| *byte == b' ')
}

/// The starter's role.
pub(super) fn main() -> ExitCode {
    let Ok(requests) = take_requests() else {
        return ExitCode::FAILURE;
    };
    // Terminal signals are meant for the daemon.
    let _ = privilege::new_session();
    let _ = rustix::thread::set_name(c"skep-starter");
    // Shims are not waited for: the exit status of their containers is on disk.
    clone::ignore_children(true);
    clone::read_ignored_signals();
    crate::cgroup::read_layout();
    let mut title = proc::blank_argument(TITLE_BYTES);
    let mut dir = vec![0; libc::PATH_MAX as usize];
    loop {
        let (length, ready) = match socket::receive(&requests, &mut dir) {
            Ok((length, Some(ready))) if length > 0 => (length, ready),
            _ => return ExitCode::SUCCESS,
        };
        // SAFETY: the starter has one thread.
        match unsafe { clone::fork() } {
            Ok(Side::Parent(_)) => {}
            Ok(Side::Child) => {
                drop(requests);
                clone::ignore_children(false);
                let dir = Path::new(OsStr::from_bytes(&dir[..length]));
                if let Some(title) = &mut title {
                    title.write(dir.as_os_str().as_bytes());
                }
                return match connect(dir, ready) {
                    Ok(()) => run::serve(dir),
                    Err(error) => {
                        run::refuse(&FileError::on("open", dir.join(files::LOG))(error).into())
                    }
                };
            }
            Err(error) => {
                // SAFETY: descriptor 1 is standard output, which `std` does not close.
                let _ = unsafe { clone::dup_onto(ready.as_fd(), 1) };
                // The starter goes on, so it has no use for the exit code.
                let _ = run::refuse(&ShimError::Ready(error));
            }
        }
    }
}

/// The connection that standard input is, which shims are not to have.
fn take_requests() -> io::Result<OwnedFd> {
    let requests = rustix::io::fcntl_dupfd_cloexec(rustix::stdio::stdin(), 3)?;
    let null = rustix::fs::open("/dev/null", OFlags::RDWR | OFlags::CLOEXEC, Mode::empty())?;
    // SAFETY: descriptor 0 is standard input, which `std` does not close.
    unsafe { clone::dup_onto(null.as_fd(), 0) }?;
    Ok(requests)
}

/// Gives a shim its standard streams: one to the process that waits for it, and one for errors.
fn connect(dir: &Path, ready: OwnedFd) -> io::Result<()> {
    // SAFETY: descriptors 1 and 2 are standard streams, which `std` does not close.
    unsafe {
        clone::dup_onto(ready.as_fd(), 1)?;
        let log = File::options()
            .create(true)
            .append(true)
            .open(dir.join(files::LOG))?;
        clone::dup_onto(log.as_fd(), 2)
    }
}
