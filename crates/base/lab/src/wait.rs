//! Polls until another process has done something.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};

/// How long anything may take on a loaded machine.
pub const DEADLINE: Duration = Duration::from_secs(60);
const POLL_PAUSE: Duration = Duration::from_millis(25);

/// Asks until there is an answer. After `deadline` the last refusal is the error.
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
            // There is no event to wait for: the other side is a process that we only ask.
            Err(_) => std::thread::sleep(POLL_PAUSE),
        }
    }
}
