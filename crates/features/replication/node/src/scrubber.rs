//! Scrubs one replica: compares it with the primary's image, one window at a time between rounds, so that it stays
//! within the maximum lag.

use std::time::Duration;

use skep_blocks::scrub::{Findings, WINDOW};
use skep_lease::messages::Scrub;
use skep_runtime::image_disk::watchdog;
use tracing::{debug, error};

use super::context::wall_clock;
use super::link::Link;

const DAY_MILLIS: u64 = 24 * 3600 * 1000;
/// Each pause is so many times as long as the window before it, which leaves the disks to the task.
const PAUSE_FACTOR: u32 = 9;
/// The longest pause. It also follows an error.
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// The scrub in progress. A new sender begins it again.
#[derive(Debug, Default)]
pub(super) struct Scrubber {
    offset: u64,
    found: Scrub,
    /// By the lease's clock.
    paused_until: Duration,
}

impl Scrubber {
    /// Compares a window if one is due. Returns the time until the next one may be.
    pub fn step(&mut self, link: &mut Link) -> Duration {
        let (begun, now) = (watchdog::now(), wall_clock());
        if begun < self.paused_until {
            return self.paused_until - begun;
        }
        if link.wire.is_none() || self.offset == 0 && !with_record(link, now, |it| is_due(it, now))
        {
            return MAX_PAUSE;
        }
        let pause = match link.scrub(self.offset) {
            Ok(findings) => {
                if findings != Findings::default() && self.found == Scrub::default() {
                    error!(volume.name = %link.volume.name, node.id = %link.node, "scrubbing found damage in a replicated volume");
                }
                let size = link.follower.original.size;
                with_record(link, now, |it| self.advance(it, &findings, size, now));
                MAX_PAUSE.min(watchdog::now().saturating_sub(begun) * PAUSE_FACTOR)
            }
            // A lasting error also fails the rounds, which report it.
            Err(error) => {
                debug!(volume.name = %link.volume.name, node.id = %link.node, %error, "scrubbing a replica failed");
                MAX_PAUSE
            }
        };
        self.paused_until = watchdog::now() + pause;
        pause
    }

    fn advance(&mut self, record: &mut Scrub, findings: &Findings, size: u64, now: u64) {
        self.offset += WINDOW;
        self.found.repaired_bytes += findings.differing.bytes();
        self.found.unreadable_bytes += findings.unreadable_bytes;
        record.repaired_bytes = record.repaired_bytes.max(self.found.repaired_bytes);
        record.unreadable_bytes = record.unreadable_bytes.max(self.found.unreadable_bytes);
        if self.offset >= size {
            *record = Scrub {
                since: now,
                has_finished: true,
                ..std::mem::take(self).found
            };
        }
    }
}

/// The lease's thread saves the record.
fn with_record<T>(link: &Link, now: u64, work: impl FnOnce(&mut Scrub) -> T) -> T {
    let scrubs = &mut link.volume.state.lock().record.scrubs;
    work(scrubs.entry(link.node.clone()).or_insert(Scrub {
        since: now,
        ..Scrub::default()
    }))
}

fn is_due(last: &Scrub, now: u64) -> bool {
    let has_found_damage = last.repaired_bytes > 0 || last.unreadable_bytes > 0;
    let days = if has_found_damage { 1 } else { 7 };
    // The clock may have been wrong.
    last.since.abs_diff(now) >= days * DAY_MILLIS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_is_reported_at_once_and_until_a_later_scrub_finds_none() {
        let (mut scrubber, mut record) = (Scrubber::default(), Scrub::default());
        let mut window = |unreadable_bytes, day: u64| {
            let findings = Findings {
                unreadable_bytes,
                ..Findings::default()
            };
            scrubber.advance(&mut record, &findings, WINDOW + 1, day * DAY_MILLIS);
            let due = (day..99).find(|day| is_due(&record, day * DAY_MILLIS));
            (record.unreadable_bytes, due.unwrap())
        };
        assert_eq!(window(5, 7), (5, 7));
        assert_eq!(window(0, 7), (5, 8));
        assert_eq!(window(0, 8), (5, 8));
        assert_eq!(window(0, 8), (0, 15));
        assert!(is_due(&record, 0));
    }
}
