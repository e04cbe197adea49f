//! Notices that a helper process has exited, and decides when it is restarted.

use std::io::{self, Read as _};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use skep_async::Backoff;

use crate::StatusHandle;

/// A process that has run this long is not in a crash loop.
const STABLE_UPTIME: Duration = Duration::from_secs(10);
const FIRST_DELAY: Duration = Duration::from_millis(100);
const MAX_DELAY: Duration = Duration::from_secs(5);

/// An idle connection to the control socket, which the kernel closes when the process exits. Unlike `wait`, that also
/// works for a process that an earlier daemon started.
#[derive(Debug)]
pub struct ExitWatch {
    connection: UnixStream,
    has_exited: Arc<AtomicBool>,
    since: Instant,
}

/// The first restart is immediate. Those of a crash loop are delayed more and more.
#[derive(Debug)]
pub struct Restarts {
    status: StatusHandle,
    backoff: Backoff,
    not_before: Option<Instant>,
}

impl ExitWatch {
    /// Calls `wake` when the process exits, or when the watch is dropped.
    pub fn spawn(socket: &Path, wake: impl FnOnce() + Send + 'static) -> io::Result<Self> {
        let watch = Self {
            connection: UnixStream::connect(socket)?,
            has_exited: Arc::default(),
            since: Instant::now(),
        };
        let (mut idle, has_exited) = (watch.connection.try_clone()?, watch.has_exited.clone());
        let thread = std::thread::Builder::new().name("process watch".to_owned());
        thread.spawn(move || {
            // The process sends nothing here, so both EOF and an error mean that it is gone.
            let _ = idle.read_exact(&mut [0]);
            has_exited.store(true, Ordering::Release);
            wake();
        })?;
        Ok(watch)
    }

    pub fn has_exited(&self) -> bool {
        self.has_exited.load(Ordering::Acquire)
    }

    pub fn uptime(&self) -> Duration {
        self.since.elapsed()
    }
}

impl Drop for ExitWatch {
    /// Ends the thread.
    fn drop(&mut self) {
        let _ = self.connection.shutdown(Shutdown::Both);
    }
}

impl Restarts {
    /// The restarts count for this service.
    pub fn new(status: StatusHandle) -> Self {
        Self {
            status,
            backoff: Backoff::polling(FIRST_DELAY, MAX_DELAY),
            not_before: None,
        }
    }

    /// Records that a process is lost after `uptime`. Returns the delay before the next one starts.
    pub fn schedule(&mut self, uptime: Duration, now: Instant) -> Duration {
        let delay = if self.not_before.is_none() || uptime >= STABLE_UPTIME {
            self.backoff.reset();
            Duration::ZERO
        } else {
            self.backoff.next_delay()
        };
        self.not_before = Some(now + delay);
        self.status.restarted();
        delay
    }

    /// What is left of the delay.
    pub fn remaining(&self, now: Instant) -> Duration {
        let left = self.not_before.map(|at| at.saturating_duration_since(now));
        left.unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_crash_loop_delays_a_restart() {
        let (mut restarts, now) = (
            Restarts::new(crate::Supervisor::default().register("test")),
            Instant::now(),
        );
        let delays = [0; 9].map(|_| restarts.schedule(Duration::ZERO, now).as_millis());
        assert_eq!(delays, [0, 100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000]);
        assert_eq!(restarts.remaining(now), MAX_DELAY);
        assert_eq!(restarts.remaining(now + MAX_DELAY), Duration::ZERO);
        assert_eq!(restarts.schedule(STABLE_UPTIME, now), Duration::ZERO);
        assert_eq!(restarts.schedule(Duration::ZERO, now), FIRST_DELAY);
        assert_eq!(restarts.status.status().restarts, 11);
    }
}
