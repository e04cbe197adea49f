//! Gives memory back to the system when the daemon has nothing to do.
//!
//! The allocator keeps what threads have freed for their next requests. After a pull or a hundred
//! starts that is more than all that the daemon needs.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// How often the daemon checks whether it has been busy.
const CHECK_PERIOD: Duration = Duration::from_secs(10);
/// CPU time in such a period that counts as work: more than idle connections and heartbeats need.
const BUSY_CPU_TIME: Duration = Duration::from_millis(300);
/// CPU time after which light work counts too. This keeps trimming a small share of the whole.
const ACCUMULATED_CPU_TIME: Duration = Duration::from_secs(1);

/// Runs until it is aborted.
pub async fn trim_when_idle() {
    // The start counts as work.
    let (mut before, mut trimmed, mut worked) = (cpu_time(), cpu_time(), true);
    loop {
        tokio::time::sleep(CHECK_PERIOD).await;
        let works = cpu_time().saturating_sub(before) > BUSY_CPU_TIME;
        if !works && (worked || before.saturating_sub(trimmed) > ACCUMULATED_CPU_TIME) {
            // It waits for the locks of all threads' heaps.
            let _ = skep_async::spawn_blocking(skep_runtime::trim_heap).await;
            trimmed = cpu_time();
        }
        worked = works;
        before = cpu_time();
    }
}

/// CPU time of this process.
fn cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default()
}
