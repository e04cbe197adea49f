//! Waits for a state of the swarm, by polling a manager.

use std::time::{Duration, Instant};

use crate::error::{AdoptError, Result};

/// How long tasks may take to start elsewhere, or a node to return, before the command stops.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Polls until `missing` returns `None`. Errors are retried, since they occur during an election.
pub(crate) fn wait_for(what: &str, missing: impl FnMut() -> Result<Option<String>>) -> Result<()> {
    let waited = wait_within(WAIT_TIMEOUT, what, missing);
    waited.map_err(|error| AdoptError::Refused(format!("{error}; run the command again to resume")))
}

pub(super) fn wait_within(
    limit: Duration,
    what: &str,
    mut missing: impl FnMut() -> Result<Option<String>>,
) -> Result<()> {
    let begun = Instant::now();
    loop {
        let why = match missing() {
            Ok(None) => return Ok(()),
            Ok(Some(why)) => why,
            Err(error) => error.to_string(),
        };
        if begun.elapsed() > limit {
            let why = format!(
                "timed out after {} s waiting for {what}: {why}",
                limit.as_secs()
            );
            return Err(AdoptError::Refused(why));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
