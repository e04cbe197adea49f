//! A kernel timer that wakes one thread once per period. A timer of tokio takes two or three wake-ups, which would be most
//! of an idle node's CPU time.

use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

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

    /// The next tick is one period from now.
    pub fn restart(&self, period: Duration) -> io::Result<()> {
        let period = Timespec::try_from(period).map_err(io::Error::other)?;
        let times = Itimerspec {
            it_interval: period,
            it_value: period,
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
