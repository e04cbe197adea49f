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

/// Runs until it is aborted.
pub async fn trim_when_idle() {
    let (mut before, mut worked) = (cpu_time(), false);
    loop {
        tokio::time::sleep(CHECK_PERIOD).await;
        let works = cpu_time().saturating_sub(before) > BUSY_CPU_TIME;
        if worked && !works {
            // It waits for the locks of all threads' heaps.
            let _ = tokio::task::spawn_blocking(skep_runtime::trim_heap).await;
        }
        worked = works;
        before = cpu_time();
    }
}

/// CPU time of this process.
fn cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default()
}
