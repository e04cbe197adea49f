//! The watchdog: a process that fences an image when its lease expires, also if the daemon hangs or was killed.
//!
//! It gets a listening socket as its standard input. A daemon connects and sends limits: each is eight bytes,
//! milliseconds of [`now`], little-endian. The watchdog exits when it has stopped all writes, when it is released,
//! or when there is neither a daemon nor a mount. A signal that would end it makes it fence first.

use std::io::{self, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::{ExitCode, ExitStatus, Stdio};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::time::{
    ClockId, Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, clock_gettime,
    timerfd_create, timerfd_settime,
};

use super::holders::Holders;
use super::{ext4, mirror_process};
use crate::helper_process;
use crate::sys::clone;

/// The program's first argument for this role.
pub const ROLE: &str = "volume-guard";
const RELEASE: u64 = 0;
const NO_LIMIT: u64 = u64::MAX;
/// How long a watchdog may take to exit on request.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long it may take to exit after SIGKILL.
const END_TIMEOUT: Duration = Duration::from_secs(10);
/// How long after its limit a watchdog may take to fence. Well within the margin of the lease.
const FENCE_TIMEOUT: Duration = Duration::from_millis(200);
/// How often a watchdog without a daemon looks whether anything is mounted still.
const MOUNT_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The time since the host started. It keeps counting during suspend.
#[must_use]
pub fn now() -> Duration {
    Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default()
}

/// Ends all writing to the image at `target` as a power cut does, and kills the containers that have it.
///
/// # Errors
/// No image is mounted there.
pub fn fence(target: &Path) -> io::Result<()> {
    let holders = Holders::of(target)?;
    // On a disk that hangs the shutdown hangs too, and the containers could go on answering from memory.
    std::thread::scope(|scope| {
        let killer = std::thread::Builder::new().spawn_scoped(scope, || holders.kill());
        // The shutdown may wait for a flush that the mirror delays.
        let kill_mirror = || mirror_process::kill(&target.with_file_name("image"));
        if std::thread::Builder::new()
            .spawn_scoped(scope, kill_mirror)
            .is_err()
        {
            kill_mirror();
        }
        let ended = ext4::end_writing(target);
        let killed = killer.ok().and_then(|killer| killer.join().ok());
        killed.unwrap_or_else(|| holders.kill()).and(ended)
    })
}

/// A daemon's connection to a watchdog. The watchdog keeps running when this is dropped.
#[derive(Debug)]
pub struct Watchdog {
    stream: UnixStream,
    socket: PathBuf,
    target: PathBuf,
    told: Option<u64>,
}

impl Watchdog {
    /// The watchdog that an earlier daemon has started, if it still runs.
    #[must_use]
    pub fn find(socket: &Path, target: &Path) -> Option<Self> {
        let stream = UnixStream::connect(socket).ok()?;
        stream.set_nonblocking(true).ok()?;
        Some(Self {
            stream,
            socket: socket.to_owned(),
            target: target.to_owned(),
            told: None,
        })
    }

    /// Starts a watchdog for what will be mounted at `target`, without a limit. One from before ends first.
    /// `on_failure` is called if the watchdog cannot end the writing, or is killed.
    ///
    /// # Errors
    /// The socket or the process cannot be made.
    pub fn start(
        socket: &Path,
        target: &Path,
        on_failure: impl FnOnce(ExitStatus) + Send + 'static,
    ) -> io::Result<Self> {
        if let Some(before) = Self::find(socket, target) {
            before.release()?;
        }
        let listener = helper_process::listen(socket)?;
        let watchdog = Self::find(socket, target).ok_or(io::ErrorKind::ConnectionRefused)?;
        helper_process::spawn(ROLE, target, listener, Stdio::null(), on_failure)?;
        Ok(watchdog)
    }

    /// Sets the deadline for writes, by [`now`]; none means no deadline. False if the watchdog is unreachable.
    pub fn limit(&mut self, until: Option<Duration>) -> bool {
        let millis = until.map(|until| u64::try_from(until.as_millis()).unwrap_or(1).max(1));
        let limit = millis.unwrap_or(NO_LIMIT);
        if self.told != Some(limit) && self.stream.write_all(&limit.to_le_bytes()).is_ok() {
            self.told = Some(limit);
        }
        self.told == Some(limit)
    }

    /// Whether the limit that it was given has passed a while ago. A process that still runs then hangs.
    #[must_use]
    pub fn is_overdue(&self) -> bool {
        let limit = self.told.filter(|limit| *limit != NO_LIMIT);
        limit.is_some_and(|limit| now() > Duration::from_millis(limit) + FENCE_TIMEOUT)
    }

    /// Whether the process is gone: it has ended the writing, or cannot any more.
    pub fn has_ended(&mut self) -> bool {
        let read = self.stream.read(&mut [0]);
        !read.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    }

    /// Makes the watchdog exit without fencing, and waits for that. One that does not respond is killed: it might
    /// otherwise resume later, and fence the next mount. Returns whether it was killed.
    ///
    /// # Errors
    /// It does not exit even then.
    pub fn release(mut self) -> io::Result<bool> {
        self.stream.set_nonblocking(false)?;
        self.stream.set_write_timeout(Some(RELEASE_TIMEOUT))?;
        // It may have exited already.
        let _ = self.stream.write_all(&RELEASE.to_le_bytes());
        if self.await_exit(RELEASE_TIMEOUT).is_ok() {
            return Ok(false);
        }
        let _ = helper_process::kill(ROLE, &self.target, &self.socket);
        self.await_exit(END_TIMEOUT).map(|()| true)
    }

    fn await_exit(&mut self, timeout: Duration) -> io::Result<()> {
        self.stream.set_read_timeout(Some(timeout))?;
        match self.stream.read(&mut [0]).map_err(|error| error.kind()) {
            Ok(_) | Err(io::ErrorKind::ConnectionReset) => Ok(()),
            Err(io::ErrorKind::WouldBlock) => Err(io::ErrorKind::TimedOut.into()),
            Err(kind) => Err(kind.into()),
        }
    }
}

/// The watchdog's process.
pub fn main(target: &Path) -> ExitCode {
    // `pkill -9 skep` must not match it.
    let _ = rustix::thread::set_name(c"volume-guard");
    // The OOM killer spares it, where the daemon has the capability for that.
    let _ = std::fs::write("/proc/self/oom_score_adj", "-1000");
    let ended = match watch(target) {
        Ok(true) => Ok(()),
        // A watchdog that cannot track the time must assume that the deadline has passed.
        Ok(false) | Err(_) => fence(target),
    };
    match ended {
        Err(error) if crate::device_mount::is_mounted(target) => {
            // Standard error is the daemon's log, also when the daemon is gone.
            let path = target.display();
            let _ = writeln!(
                io::stderr(),
                "ERROR fencing of a replicated volume failed, its task may still write path={path} error={error}"
            );
            ExitCode::FAILURE
        }
        Ok(()) | Err(_) => ExitCode::SUCCESS,
    }
}

/// Returns false when the time is over or a signal has arrived, and true when no watchdog is needed any more.
fn watch(target: &Path) -> io::Result<bool> {
    clone::block_signals();
    let signals = clone::signal_fd(&[libc::SIGTERM, libc::SIGINT, libc::SIGHUP, libc::SIGQUIT])?;
    let listener = UnixListener::from(io::stdin().as_fd().try_clone_to_owned()?);
    let timer = timerfd_create(TimerfdClockId::Boottime, TimerfdFlags::CLOEXEC)?;
    let mut daemon = Some(listener.accept()?.0);
    let mut limit = Duration::MAX;
    loop {
        let wake = match daemon {
            Some(_) => limit,
            None => limit.min(now() + MOUNT_CHECK_INTERVAL),
        };
        let time = Itimerspec {
            it_interval: Timespec::default(),
            // Zero is never.
            it_value: Timespec::try_from(wake).unwrap_or_default(),
        };
        timerfd_settime(&timer, TimerfdTimerFlags::ABSTIME, &time)?;
        let other = daemon.as_ref().map_or(listener.as_fd(), |it| it.as_fd());
        let mut waits = [timer.as_fd(), other, signals.as_fd()]
            .map(|it| PollFd::from_borrowed_fd(it, PollFlags::IN));
        match poll(&mut waits, None) {
            Err(rustix::io::Errno::INTR) => continue,
            polled => polled?,
        };
        if !waits[2].revents().is_empty() {
            return Ok(false);
        }
        let has_news = !waits[1].revents().is_empty();
        // A deadline update that is still unread was sent in time.
        if let Some(stream) = daemon.as_mut().filter(|_| has_news) {
            let mut word = [0; 8];
            match stream
                .read_exact(&mut word)
                .map(|()| u64::from_le_bytes(word))
            {
                Ok(RELEASE) => return Ok(true),
                Ok(NO_LIMIT) => limit = Duration::MAX,
                Ok(millis) => limit = Duration::from_millis(millis),
                Err(_) => {
                    daemon = None;
                    // A freeze outlives the process that asked for it. The thaw may wait for a mirror, and fencing must not.
                    let target = target.to_owned();
                    std::thread::Builder::new().spawn(move || ext4::thaw(&target))?;
                }
            }
        } else if now() >= limit {
            return Ok(false);
        } else if has_news {
            daemon = Some(listener.accept()?.0);
        } else if daemon.is_none() && !crate::device_mount::is_mounted(target) {
            return Ok(true);
        }
    }
}
