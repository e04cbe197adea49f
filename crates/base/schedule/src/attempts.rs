//! When a host next attempts a scheduled backup. One that failed or was missed does not wait for the schedule.

use time::{Duration, OffsetDateTime};

use crate::schedule::Schedule;

/// The delay before the first retry. It triples with each further failure.
const RETRY_DELAY: Duration = Duration::minutes(5);
/// As in cron: a clock that goes back further was wrong. A smaller step repeats no backup.
const CLOCK_CORRECTION: Duration = Duration::hours(3);

/// What a host knows of its earlier attempts.
#[derive(Debug, Clone, Copy)]
pub struct Attempts {
    /// The start of the last attempt. Before the first one, the creation of the volume.
    pub last: OffsetDateTime,
    /// The number of failures since the last success.
    pub failures: u32,
    /// What was due before this time was missed.
    pub daemon_started: OffsetDateTime,
}

impl Attempts {
    /// When the next one is due. `name` selects the [delay](Schedule::delay_of).
    #[must_use]
    pub fn next(
        &self,
        schedule: &Schedule,
        name: &str,
        now: OffsetDateTime,
    ) -> Option<OffsetDateTime> {
        if self.last - now > CLOCK_CORRECTION {
            return Some(now);
        }
        let delay = schedule.delay_of(name);
        let regular = schedule.next_after(self.last).map(|next| next + delay);
        // A start in the future was read from a wrong clock.
        let is_missed = |next| next < self.daemon_started && self.daemon_started <= now;
        // All hosts of a site may have been off at the same time.
        let regular = regular.map(|next| match is_missed(next) {
            true => self.daemon_started + delay,
            false => next,
        });
        if self.failures == 0 {
            return regular;
        }
        let factor = 3_i32.saturating_pow(self.failures.min(10) - 1);
        let again = self.last + RETRY_DELAY * factor;
        Some(regular.map_or(again, |next| next.min(again)))
    }
}
