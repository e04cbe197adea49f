//! Backoff for work that involves other nodes, and its report to the doctor.

use std::time::Duration;

use skep_supervisor::{Degradation, StatusHandle};

/// Other nodes need a moment, so the first failures are not reported.
const SILENT_ATTEMPTS: u32 = 3;

#[derive(Default)]
pub(crate) struct Retries {
    attempts: u32,
    reported: Option<Degradation>,
}

impl Retries {
    /// Records an attempt. Returns the delay until the next, if it has failed.
    pub fn after(&mut self, failure: Option<String>, status: &StatusHandle) -> Option<Duration> {
        self.attempts = failure.as_ref().map_or(0, |_| self.attempts + 1);
        self.reported = failure
            .filter(|_| self.attempts > SILENT_ATTEMPTS)
            .map(|it| status.degrade(it));
        (self.attempts > 0).then(|| Duration::from_secs(1 << self.attempts.min(8)))
    }
}
