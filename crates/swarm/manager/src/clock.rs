//! Time as an argument: the loops receive the current time and never read a clock.

use std::time::{Duration, SystemTime};

use prost_types::Timestamp;
use skep_store::Store;

/// Time since an arbitrary start. It never jumps.
pub type MonotonicTime = Duration;

/// One instant on two clocks: the wall clock for stored times, the monotonic clock for deadlines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    /// For timestamps in objects.
    pub wall: SystemTime,
    /// For deadlines.
    pub monotonic: MonotonicTime,
}

impl Moment {
    /// The wall clock's time in the form that objects store.
    #[must_use]
    pub fn timestamp(&self) -> Timestamp {
        Timestamp::from(self.wall)
    }

    /// The age of a stored time. Zero if it is in the future.
    #[must_use]
    pub fn since(&self, stamp: &Timestamp) -> Duration {
        let then = skep_objects::timestamp::system_time(stamp);
        self.wall.duration_since(then).unwrap_or_default()
    }
}

/// The clock that the leader's loops read the time from.
#[derive(Debug, Clone)]
pub struct Clock {
    start: tokio::time::Instant,
    wall: WallClock,
}

#[derive(Debug, Clone)]
enum WallClock {
    System,
    Store(Store),
    /// Starts at this time and follows tokio's clock, which tests can pause.
    Tokio(SystemTime),
}

impl Clock {
    /// Its wall time is that of the store's transactions.
    #[must_use]
    pub fn of(store: &Store) -> Self {
        Self {
            start: tokio::time::Instant::now(),
            wall: WallClock::Store(store.clone()),
        }
    }

    /// The machine's clocks.
    #[must_use]
    pub fn system() -> Self {
        Self {
            start: tokio::time::Instant::now(),
            wall: WallClock::System,
        }
    }

    /// A clock for tests. Its wall time starts a billion seconds after the epoch and follows
    /// tokio's clock.
    #[must_use]
    pub fn following_tokio() -> Self {
        Self {
            start: tokio::time::Instant::now(),
            wall: WallClock::Tokio(SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000_000)),
        }
    }

    #[must_use]
    pub fn now(&self) -> Moment {
        let monotonic = self.start.elapsed();
        let wall = match &self.wall {
            WallClock::System => SystemTime::now(),
            WallClock::Store(store) => store.now(),
            WallClock::Tokio(start) => *start + monotonic,
        };
        Moment { wall, monotonic }
    }

    /// Waits until the monotonic clock reaches `deadline`.
    pub async fn sleep_until(&self, deadline: MonotonicTime) {
        tokio::time::sleep_until(self.start + deadline).await;
    }
}
