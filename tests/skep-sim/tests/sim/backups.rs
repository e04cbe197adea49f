//! When volume backups start. Each host decides that alone, so these tests need a clock and no swarm.

use skep_schedule::{Attempts, Schedule};
use time::macros::datetime;
use time::{Duration, OffsetDateTime};

const NAME: &str = "w1/data";

/// A host with one volume, which it backs up every hour.
struct Host {
    schedule: Schedule,
    attempts: Attempts,
    now: OffsetDateTime,
    is_failing: bool,
}

impl Host {
    /// Its first backup has just started.
    fn new() -> Self {
        let schedule: Schedule = "@hourly".parse().unwrap();
        let daemon_started = datetime!(2027-01-15 00:00 UTC);
        let now = schedule.next_after(daemon_started).unwrap() + schedule.delay_of(NAME);
        let attempts = Attempts {
            last: now,
            failures: 0,
            daemon_started,
        };
        Self {
            schedule,
            attempts,
            now,
            is_failing: false,
        }
    }

    fn restart_after(&mut self, time: Duration) {
        self.now += time;
        self.attempts.daemon_started = self.now;
    }

    /// Advances the clock. Returns after how many minutes each backup started.
    fn run_for(&mut self, minutes: i64) -> Vec<i64> {
        let (start, mut backups) = (self.now, Vec::new());
        for minute in 0..=minutes {
            self.now = start + Duration::minutes(minute);
            if self.attempts.next(&self.schedule, NAME, self.now).unwrap() <= self.now {
                self.attempts.last = self.now;
                self.attempts.failures = if self.is_failing {
                    self.attempts.failures + 1
                } else {
                    0
                };
                backups.push(minute);
            }
        }
        backups
    }
}

#[test]
fn each_tick_gives_one_backup_whenever_the_daemon_restarts() {
    for minute in [0, 1, 59, 60, 61] {
        let mut host = Host::new();
        let mut backups = host.run_for(minute);
        host.restart_after(Duration::ZERO);
        backups.extend(host.run_for(130 - minute).iter().map(|it| it + minute));
        assert_eq!(backups, [60, 120], "restart after {minute} minutes");
    }
}

#[test]
fn ticks_that_passed_while_the_host_was_off_give_one_delayed_backup() {
    let mut host = Host::new();
    host.restart_after(Duration::minutes(5 * 60 + 20));
    let backups = host.run_for(100);
    assert!(matches!(backups[..], [1..=6, 40, 100]), "{backups:?}");
}

#[test]
fn retries_back_off_but_postpone_no_tick() {
    let mut host = Host::new();
    host.is_failing = true;
    assert_eq!(host.run_for(180), [60, 65, 80, 120, 180]);
    host.is_failing = false;
    assert_eq!(host.run_for(120), [60, 120]);
}

#[test]
fn a_small_step_back_of_the_clock_repeats_no_backup() {
    let mut host = Host::new();
    host.now -= Duration::minutes(30);
    assert_eq!(host.run_for(100), [90]);
}

#[test]
fn backups_resume_after_the_clock_was_a_year_ahead() {
    let mut host = Host::new();
    host.restart_after(Duration::days(365));
    assert_eq!(host.run_for(30).len(), 1);
    host.now -= Duration::days(365);
    assert_eq!(host.run_for(100), [0, 30, 90]);
}
