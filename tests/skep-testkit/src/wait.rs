//! Polling for tests, with a panic on timeout.

use std::time::Duration;

use skep_lab::{DEADLINE, within};

/// Polls until the closure succeeds. On timeout, panics with its last error.
pub fn eventually<T>(what: &str, poll: impl FnMut() -> Result<T, String>) -> T {
    eventually_within(DEADLINE, what, poll)
}

/// The same with another deadline.
pub fn eventually_within<T>(
    deadline: Duration,
    what: &str,
    poll: impl FnMut() -> Result<T, String>,
) -> T {
    match within(deadline, what, poll) {
        Ok(answer) => answer,
        Err(timeout) => panic!("{timeout}"),
    }
}
