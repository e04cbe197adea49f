//! Time as an argument: the loops receive the current time and never read a clock.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use prost_types::Timestamp;
use skep_store::Store;

/// The two clocks are read one after the other, and some stored times are whole seconds.
const JUMP_TOLERANCE: Duration = Duration::from_secs(2);
const REMEMBERED_JUMPS: usize = 4;

/// Time since an arbitrary start. It never jumps.
pub type MonotonicTime = Duration;

/// One instant on two clocks: the wall clock for stored times, the monotonic clock for deadlines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    /// For timestamps in objects.
    pub wall: SystemTime,
    /// For deadlines.
    pub monotonic: MonotonicTime,
    /// The latest jumps of the wall clock, the newest first.
    jumps: [Option<Jump>; REMEMBERED_JUMPS],
}

/// A change of the wall clock, as by an operator or by NTP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Jump {
    /// The earliest time that the clock may have jumped from.
    from: SystemTime,
    /// What it would have jumped to then.
    to: SystemTime,
}

impl Moment {
    #[must_use]
    pub fn new(wall: SystemTime, monotonic: MonotonicTime) -> Self {
        Self {
            wall,
            monotonic,
            jumps: [None; REMEMBERED_JUMPS],
        }
    }

    /// The next reading of the same clocks.
    fn followed_by(&self, wall: SystemTime, monotonic: MonotonicTime) -> Self {
        let elapsed = monotonic.saturating_sub(self.monotonic);
        let jump = Jump {
            from: self.wall,
            to: wall.checked_sub(elapsed).unwrap_or(wall),
        };
        let size = jump
            .to
            .duration_since(jump.from)
            .unwrap_or_else(|back| back.duration());
        let mut jumps = self.jumps;
        if size > JUMP_TOLERANCE {
            jumps.rotate_right(1);
            jumps[0] = Some(jump);
        }
        Self {
            wall,
            monotonic,
            jumps,
        }
    }

    /// The wall clock's time in the form that objects store.
    #[must_use]
    pub fn timestamp(&self) -> Timestamp {
        Timestamp::from(self.wall)
    }

    /// The age of a stored time on the monotonic clock: the jumps of the wall clock since then do not count. Zero if it
    /// is in the future.
    #[must_use]
    pub fn since(&self, stamp: &Timestamp) -> Duration {
        let then = skep_objects::timestamp::system_time(stamp);
        let mut now = self.wall;
        for jump in self.jumps.iter().flatten() {
            let is_after_jump = then + JUMP_TOLERANCE >= jump.to && then <= now + JUMP_TOLERANCE;
            if is_after_jump {
                break;
            }
            now = jump.from + now.duration_since(jump.to).unwrap_or_default();
        }
        now.duration_since(then).unwrap_or_default()
    }
}

/// The clock that the leader's loops read the time from.
#[derive(Debug, Clone)]
pub struct Clock {
    start: tokio::time::Instant,
    wall: WallClock,
    last_reading: Arc<Mutex<Option<Moment>>>,
}

#[derive(Debug, Clone)]
enum WallClock {
    System,
    Store(Store),
    /// Starts at this time and follows tokio's clock, which tests can pause.
    Tokio(SystemTime),
}

impl Clock {
    fn with(wall: WallClock) -> Self {
        Self {
            start: tokio::time::Instant::now(),
            wall,
            last_reading: Arc::default(),
        }
    }

    /// Its wall time is that of the store's transactions.
    #[must_use]
    pub fn of(store: &Store) -> Self {
        Self::with(WallClock::Store(store.clone()))
    }

    /// The machine's clocks.
    #[must_use]
    pub fn system() -> Self {
        Self::with(WallClock::System)
    }

    /// A clock for tests. Its wall time starts a billion seconds after the epoch and follows
    /// tokio's clock.
    #[must_use]
    pub fn following_tokio() -> Self {
        Self::with(WallClock::Tokio(
            SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000_000),
        ))
    }

    #[must_use]
    pub fn now(&self) -> Moment {
        let mut last = self
            .last_reading
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let monotonic = self.start.elapsed();
        let wall = match &self.wall {
            WallClock::System => SystemTime::now(),
            WallClock::Store(store) => store.now(),
            WallClock::Tokio(start) => *start + monotonic,
        };
        let now = last.map_or(Moment::new(wall, monotonic), |last| {
            last.followed_by(wall, monotonic)
        });
        *last.insert(now)
    }

    /// Waits until the monotonic clock reaches `deadline`.
    pub async fn sleep_until(&self, deadline: MonotonicTime) {
        tokio::time::sleep_until(self.start + deadline).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jump_of_the_wall_clock_does_not_change_an_age() {
        let seconds = Duration::from_secs;
        let start = Moment::new(SystemTime::UNIX_EPOCH + seconds(1_000_000), seconds(0));
        for wall in [start.wall + seconds(3610), start.wall - seconds(3590)] {
            let jumped = start.followed_by(wall, seconds(10));
            let later = jumped.followed_by(wall + seconds(20), seconds(30));
            let back = later.followed_by(start.wall + seconds(7200), seconds(35));
            assert_eq!(later.since(&start.timestamp()), seconds(30));
            assert_eq!(later.since(&jumped.timestamp()), seconds(20));
            assert_eq!(back.since(&start.timestamp()), seconds(35));
            assert_eq!(back.since(&later.timestamp()), seconds(5));
        }
    }
}
