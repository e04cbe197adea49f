//! Decides when the MTU of a direct path is measured, and up to which size. Pure: times are arguments.

use std::time::Duration;

use skep_objects::encryption::MAX_TUNNEL_MTU;
use tokio::time::Instant;

/// How often the known size is confirmed, which takes one ping.
const CONFIRMATION_INTERVAL: Duration = Duration::from_secs(10);
/// How often larger sizes are tried, which takes a ping of each size. Hosts forget a path MTU after this time.
const SEARCH_INTERVAL: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub(crate) struct MtuSchedule {
    /// `None` until the path has been measured.
    mtu: Option<u32>,
    next_measurement: Instant,
    next_search: Instant,
}

impl MtuSchedule {
    pub fn new(now: Instant) -> Self {
        Self {
            mtu: None,
            next_measurement: now,
            next_search: now,
        }
    }

    pub fn mtu(&self) -> Option<u32> {
        self.mtu
    }

    /// For a path that may be another one now.
    pub fn restart(&mut self, now: Instant) {
        self.next_measurement = now;
        self.next_search = now;
    }

    /// The largest size to try, if a measurement is due.
    pub fn due(&self, now: Instant) -> Option<u32> {
        let known = self.mtu.filter(|_| now < self.next_search);
        (now >= self.next_measurement).then(|| known.unwrap_or(MAX_TUNNEL_MTU))
    }

    /// Takes the result of a measurement that began at `begun`. `None` if no ping was answered.
    pub fn record(&mut self, begun: Instant, measured: Option<u32>) {
        self.next_measurement = begun + CONFIRMATION_INTERVAL;
        let Some(measured) = measured else {
            return;
        };
        if self.mtu.is_some_and(|known| measured < known) {
            // Lost pings look the same, and must not lower the MTU for long.
            self.next_search = begun;
        } else if begun >= self.next_search {
            self.next_search = begun + SEARCH_INTERVAL;
        }
        self.mtu = Some(measured);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Measures a path of this MTU each second for so long. Returns how often it was due.
    fn run(schedule: &mut MtuSchedule, now: &mut Instant, path: u32, seconds: u64) -> usize {
        let mut measurements = 0;
        for _ in 0..seconds {
            *now += Duration::from_secs(1);
            if let Some(largest) = schedule.due(*now) {
                schedule.record(*now, Some(path.min(largest)));
                measurements += 1;
            }
        }
        measurements
    }

    #[test]
    fn the_mtu_follows_its_path_without_any_event() {
        let mut now = Instant::now();
        let mut schedule = MtuSchedule::new(now);
        assert_eq!(run(&mut schedule, &mut now, 1440, 60), 6);
        run(&mut schedule, &mut now, 1328, 10);
        assert_eq!(schedule.mtu(), Some(1328));
        run(&mut schedule, &mut now, 1328, 60);
        run(&mut schedule, &mut now, 1440, 600);
        assert_eq!(schedule.mtu(), Some(1440));
    }

    #[test]
    fn lost_pings_lower_the_mtu_only_until_the_next_measurement() {
        let mut now = Instant::now();
        let mut schedule = MtuSchedule::new(now);
        run(&mut schedule, &mut now, 1440, 10);
        run(&mut schedule, &mut now, 1200, 10);
        run(&mut schedule, &mut now, 1440, 10);
        assert_eq!(schedule.mtu(), Some(1440));
    }
}
