//! Polling for tests, with a panic on timeout.

use std::time::Duration;

use skep_lab::{DEADLINE, within};

/// Polls until the closure succeeds. On timeout, panics with its last error.
pub fn eventually<T>(what: &str, ask: impl FnMut() -> Result<T, String>) -> T {
    eventually_within(DEADLINE, what, ask)
}

/// The same with another deadline.
pub fn eventually_within<T>(
    deadline: Duration,
    what: &str,
    ask: impl FnMut() -> Result<T, String>,
) -> T {
    match within(deadline, what, ask) {
        Ok(answer) => answer,
        Err(late) => panic!("{late}"),
    }
}
