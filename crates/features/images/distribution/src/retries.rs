//! Backoff for work that involves other nodes, and its report to the doctor.

use std::time::Duration;

use skep_async::Backoff;
use skep_supervisor::{Degradation, StatusHandle};

/// Other nodes need a moment, so the first failures are not reported.
const SILENT_ATTEMPTS: u32 = 3;
const FIRST_DELAY: Duration = Duration::from_secs(2);
const MAX_DELAY: Duration = Duration::from_secs(256);

pub(crate) struct Retries {
    backoff: Backoff,
    reported: Option<Degradation>,
}

impl Default for Retries {
    fn default() -> Self {
        Self {
            backoff: Backoff::polling(FIRST_DELAY, MAX_DELAY),
            reported: None,
        }
    }
}

impl Retries {
    /// Records an attempt. Returns the delay until the next, if it has failed.
    pub fn after(&mut self, failure: Option<String>, status: &StatusHandle) -> Option<Duration> {
        let Some(failure) = failure else {
            *self = Self::default();
            return None;
        };
        let delay = self.backoff.next_delay();
        self.reported =
            (self.backoff.attempts() > SILENT_ATTEMPTS).then(|| status.degrade(failure));
        Some(delay)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_reported_when_it_lasts_and_until_it_ends() {
        let status = skep_supervisor::Supervisor::default().register("replication");
        let mut retries = Retries::default();
        for _ in 0..2 {
            for (seconds, is_reported) in [(2, false), (4, false), (8, false), (16, true)] {
                let delay = retries.after(Some("refused".to_owned()), &status);
                assert_eq!(delay, Some(Duration::from_secs(seconds)));
                assert_eq!(retries.reported.is_some(), is_reported);
            }
            assert_eq!(retries.after(None, &status), None);
            assert!(retries.reported.is_none());
        }
    }
}
