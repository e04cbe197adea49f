//! Reports copy progress, and formats sizes and durations for users.

use std::time::{Duration, Instant};

/// How fast dockerd exports and skep unpacks, on a machine with two cores.
pub(crate) const SAVED_BYTES_PER_SECOND: u64 = 25 << 20;
/// The copy rate on the same machine, for time estimates.
pub(crate) const COPIED_BYTES_PER_SECOND: u64 = 150 << 20;

/// Reports copy progress once a second.
pub(crate) struct Meter<'a> {
    what: &'static str,
    total: u64,
    done: u64,
    begun: Instant,
    reported_at: Instant,
    report: Option<&'a mut dyn FnMut(&str)>,
}

impl<'a> Meter<'a> {
    pub fn new(what: &'static str, total: u64, report: Option<&'a mut dyn FnMut(&str)>) -> Self {
        let now = Instant::now();
        Self {
            what,
            total,
            done: 0,
            begun: now,
            reported_at: now,
            report,
        }
    }

    pub fn add(&mut self, bytes: u64) {
        self.done += bytes;
        let Some(report) = &mut self.report else {
            return;
        };
        if self.reported_at.elapsed() < Duration::from_secs(1) {
            return;
        }
        self.reported_at = Instant::now();
        let left = self.total.saturating_sub(self.done);
        let speed = self.done / self.begun.elapsed().as_secs().max(1);
        report(&format!(
            "{}: {} of {} copied, about {} left",
            self.what,
            size(self.done),
            size(self.total.max(self.done)),
            time(left / speed.max(1)),
        ));
    }
}

/// `4.1 GB`.
pub(crate) fn size(bytes: u64) -> String {
    match bytes.div_ceil(1_000_000) {
        megabytes @ 0..1000 => format!("{megabytes} MB"),
        megabytes => format!("{}.{} GB", megabytes / 1000, megabytes % 1000 / 100),
    }
}

/// `12 minutes`.
pub(crate) fn time(seconds: u64) -> String {
    match seconds {
        0 | 1 => "1 second".to_owned(),
        2..100 => format!("{seconds} seconds"),
        _ => format!("{} minutes", seconds.div_ceil(60)),
    }
}
