//! The daemon's side of a shim: spawns it, waits for the container's creation, and connects to it again
//! later.

use std::collections::BTreeMap;
use std::io::{PipeReader, Read};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use parking_lot::Mutex;
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType};
use serde::{Deserialize, Serialize};
use skep_files::FileError;

use super::ShimError;
use super::protocol::Refusal;
use super::spec::files;
use super::starter::Starter;
use super::state::{ExitRecord, ShimState};
use crate::sys::clone;

/// How long a shim may take to have room for a client.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A shim that is creating its container.
///
/// It is no child of this process, so it makes no difference to it whether the daemon lives.
#[derive(Debug)]
pub struct SpawnedShim {
    ready: PipeReader,
}

/// The first and only line that a shim writes to its spawner.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum ReadyLine {
    Created(ShimState),
    Failed(Refusal),
}

/// Programs that were used, each with the process that shims are forks of.
static STARTERS: Mutex<BTreeMap<PathBuf, Starter>> = Mutex::new(BTreeMap::new());

/// Starts a shim, as `program shim DIR` does. `dir`, an absolute path, holds `config.json` and `shim.json`.
pub fn spawn(dir: &Path, program: &Path) -> Result<SpawnedShim, ShimError> {
    let (ready, theirs) = std::io::pipe().map_err(ShimError::Ready)?;
    let mut starters = STARTERS.lock();
    let starter = starters
        .entry(program.into())
        .or_insert_with(|| Starter::new(program));
    starter.start_shim(dir, theirs.as_fd())?;
    Ok(SpawnedShim { ready })
}

impl SpawnedShim {
    /// Waits until the container is created, or could not be. Blocks: call it off the async threads.
    /// After a failure nothing is left of the container, and the shim has ended.
    pub fn wait_ready(mut self) -> Result<ShimState, ShimError> {
        let mut text = String::new();
        self.ready
            .read_to_string(&mut text)
            .map_err(ShimError::Ready)?;
        match serde_json::from_str(&text) {
            Ok(ReadyLine::Created(state)) => Ok(state),
            Ok(ReadyLine::Failed(refusal)) => Err(ShimError::Refused(refusal)),
            Err(_) => Err(ShimError::Died { said: text }),
        }
    }
}

/// The state of a container's shim.
#[derive(Debug)]
pub enum ShimStatus {
    /// The shim lives: the connection.
    Running(UnixStream),
    /// The shim is alive but accepts no connection: it is stopped and its backlog is full. Also if this process
    /// has no file descriptor to find out.
    Silent,
    /// The container has ended.
    Ended(ExitRecord),
    /// The shim was killed or never started. [`super::recover`] cleans up.
    Lost,
}

/// Looks for the shim of the bundle directory `dir`, after a restart of the daemon for example.
pub fn find(dir: &Path) -> Result<ShimStatus, ShimError> {
    probe(dir).or_else(|error| match dir.join(files::EXIT).try_exists() {
        // Without a free descriptor, opening a missing file fails with another error. The container may still run.
        Ok(false) => Ok(ShimStatus::Silent),
        Ok(true) | Err(_) => Err(error),
    })
}

fn probe(dir: &Path) -> Result<ShimStatus, ShimError> {
    if let Some(exit) = ExitRecord::load(dir)? {
        return Ok(ShimStatus::Ended(exit));
    }
    let connected = match connect(dir) {
        Err(error) if error.is_silent() => {
            wake(dir);
            connect(dir)
        }
        other => other,
    };
    match connected {
        Ok(stream) => Ok(ShimStatus::Running(stream)),
        Err(error) if error.is_silent() && has_shim(dir) => Ok(ShimStatus::Silent),
        // It may have ended between the two looks.
        Err(_) => Ok(match ExitRecord::load(dir)? {
            Some(exit) => ShimStatus::Ended(exit),
            None => ShimStatus::Lost,
        }),
    }
}

fn has_shim(dir: &Path) -> bool {
    let state = ShimState::load(dir).ok().flatten();
    state.is_some_and(|state| state.has_shim())
}

/// Resumes a shim that was stopped by a signal.
pub fn wake(dir: &Path) {
    if let Ok(Some(state)) = ShimState::load(dir)
        && state.has_shim()
    {
        let _ = clone::kill(state.shim_pid, libc::SIGCONT);
    }
}

/// Connects to the shim's socket. Paths longer than a socket address are fine. If the shim does not
/// accept its backlog, this waits briefly: the error is [`ShimError::is_silent`] then.
pub fn connect(dir: &Path) -> Result<UnixStream, ShimError> {
    connect_as(dir, SocketFlags::empty())
}

/// Like [`connect`], without waiting at all; the connection does not block either.
pub fn connect_now(dir: &Path) -> Result<UnixStream, ShimError> {
    connect_as(dir, SocketFlags::NONBLOCK)
}

fn connect_as(dir: &Path, flags: SocketFlags) -> Result<UnixStream, ShimError> {
    let fd = rustix::fs::open(
        dir,
        rustix::fs::OFlags::PATH | rustix::fs::OFlags::DIRECTORY | rustix::fs::OFlags::CLOEXEC,
        rustix::fs::Mode::empty(),
    )
    .map_err(FileError::on("connect", dir.join(files::SOCKET)))?;
    let path = format!(
        "/proc/self/fd/{}/{}",
        std::os::fd::AsRawFd::as_raw_fd(&fd),
        files::SOCKET
    );
    let attempt = || -> rustix::io::Result<UnixStream> {
        let flags = flags | SocketFlags::CLOEXEC;
        let socket =
            rustix::net::socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
        let waits = !flags.contains(SocketFlags::NONBLOCK);
        if waits {
            set_socket_timeout(&socket, Timeout::Send, Some(CONNECT_TIMEOUT))?;
        }
        rustix::net::connect(&socket, &SocketAddrUnix::new(path)?)?;
        if waits {
            set_socket_timeout(&socket, Timeout::Send, None)?;
        }
        Ok(socket.into())
    };
    Ok(attempt().map_err(FileError::on("connect", dir.join(files::SOCKET)))?)
}
