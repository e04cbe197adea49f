//! Polls until another process has done something.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};

/// How long anything may take on a loaded machine.
pub const DEADLINE: Duration = Duration::from_secs(60);
const POLL_PAUSE: Duration = Duration::from_millis(25);

/// Polls until there is a result. After `deadline` the last failure is the error.
pub fn within<T>(
    deadline: Duration,
    what: &str,
    mut ask: impl FnMut() -> Result<T, String>,
) -> Result<T> {
    let start = Instant::now();
    loop {
        match ask() {
            Ok(answer) => return Ok(answer),
            Err(refusal) if start.elapsed() > deadline => {
                bail!("{what}: not within {deadline:?}; last: {refusal}")
            }
            // There is no event to wait for: the other process can only be polled.
            Err(_) => std::thread::sleep(POLL_PAUSE),
        }
    }
}
