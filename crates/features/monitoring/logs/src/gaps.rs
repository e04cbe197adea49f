//! The periods of the wall clock that a node has not lived through. They do not count towards the age of a line. Pure.
//!
//! A clock that was set ahead cannot be told from a host that was off, so both are gaps.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

/// Restarts and small corrections of the clock are no gaps.
const MIN_GAP: Duration = Duration::from_secs(3600);
const MAX_GAPS: usize = 256;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Gaps {
    /// The last reading of the wall clock.
    pub now: SystemTime,
    /// Each from its start to its end, the oldest first. None ends after `now`.
    periods: Vec<(SystemTime, SystemTime)>,
}

impl Gaps {
    pub fn new(now: SystemTime) -> Self {
        Self {
            now,
            periods: Vec::new(),
        }
    }

    /// Takes the next reading. While the daemon runs, they are far less than [`MIN_GAP`] apart.
    pub fn advance(&mut self, now: SystemTime) {
        if now
            .duration_since(self.now)
            .is_ok_and(|step| step > MIN_GAP)
        {
            self.periods.push((self.now, now));
        }
        // A clock that was set back will live through these times after all.
        self.periods.retain(|(start, _)| *start < now);
        if let Some((_, end)) = self.periods.last_mut() {
            *end = now.min(*end);
        }
        if self.periods.len() > MAX_GAPS {
            self.periods.remove(0);
        }
        self.now = now;
    }

    /// The time of a line that has this age now.
    pub fn time_at_age(&self, age: Duration) -> Option<SystemTime> {
        let mut time = self.now;
        let mut left = age;
        for (start, end) in self.periods.iter().rev() {
            let lived = time.duration_since(*end).unwrap_or_default();
            if left <= lived {
                break;
            }
            left -= lived;
            time = *start;
        }
        time.checked_sub(left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    /// The clock shows these hours one after the other. Returns the hour of a line that is then ten hours old.
    fn ten_hours_ago(hours: impl IntoIterator<Item = u32>) -> u64 {
        let at = |hour: u32| SystemTime::UNIX_EPOCH + HOUR * hour;
        let mut gaps = Gaps::new(at(100));
        for hour in hours {
            gaps.advance(at(hour));
        }
        let time = gaps.time_at_age(HOUR * 10).unwrap();
        time.duration_since(at(0)).unwrap().as_secs() / 3600
    }

    #[test]
    fn only_time_that_the_node_has_lived_through_ages_a_line() {
        assert_eq!(ten_hours_ago(101..=120), 110);
        // The clock is set ahead, and stays so.
        assert_eq!(ten_hours_ago([9000]), 90);
        assert_eq!(ten_hours_ago(9000..=9004), 94);
        assert_eq!(ten_hours_ago(9000..=9012), 9002);
        // It is corrected.
        assert_eq!(ten_hours_ago([9000, 101]), 90);
        assert_eq!(ten_hours_ago([9000].into_iter().chain(101..=120)), 110);
        // The host boots in the past. Once that is corrected, lines expire again.
        assert_eq!(ten_hours_ago([20].into_iter().chain(101..=120)), 110);
    }
}
