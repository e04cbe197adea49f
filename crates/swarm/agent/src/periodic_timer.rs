//! A kernel timer that wakes one thread once per period. A timer of tokio takes two or three wake-ups, which would be most
//! of an idle node's CPU time.

use std::io;
use std::os::fd::OwnedFd;
use std::time::{Duration, UNIX_EPOCH};

use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};
use tokio::io::{Interest, unix::AsyncFd};

pub(crate) struct PeriodicTimer(AsyncFd<OwnedFd>);

impl PeriodicTimer {
    pub fn start(period: Duration) -> io::Result<Self> {
        let fd = timerfd_create(
            TimerfdClockId::Monotonic,
            TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC,
        )?;
        #[allow(deprecated, reason = "sound for an OwnedFd")]
        let timer = Self(AsyncFd::new(fd)?);
        timer.restart(period)?;
        Ok(timer)
    }

    /// The next tick is at most one period from now. Ticks begin at a multiple of the period in wall-clock time, so that
    /// the heartbeats of all nodes wake the leader together.
    pub fn restart(&self, period: Duration) -> io::Result<()> {
        let first = until_multiple(UNIX_EPOCH.elapsed().unwrap_or_default(), period);
        let times = Itimerspec {
            it_interval: Timespec::try_from(period).map_err(io::Error::other)?,
            it_value: Timespec::try_from(first).map_err(io::Error::other)?,
        };
        timerfd_settime(self.0.get_ref(), TimerfdTimerFlags::empty(), &times)?;
        Ok(())
    }

    /// Ticks that were missed count as one.
    pub async fn tick(&self) -> io::Result<()> {
        let read = |fd: &OwnedFd| Ok(rustix::io::read(fd, &mut [0; 8])?);
        self.0.async_io(Interest::READABLE, read).await.map(drop)
    }
}

/// Never zero, which would stop the timer.
fn until_multiple(now: Duration, period: Duration) -> Duration {
    let past = u64::try_from(now.as_nanos() % period.as_nanos()).unwrap_or(0);
    period.saturating_sub(Duration::from_nanos(past))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_tick_is_at_the_next_multiple() {
        for (now, expected) in [(0, 750), (1, 749), (1499, 1), (1500, 750)] {
            let first = until_multiple(Duration::from_millis(now), Duration::from_millis(750));
            assert_eq!(first.as_millis(), expected);
        }
    }
}
