//! Logs how long each phase of a task takes, so that the log shows what a slow task waits for.

use std::time::Instant;

use tracing::debug;

/// Does the work of a phase, and logs its duration in the span of the task.
pub(crate) async fn log_phase<T>(phase: &'static str, work: impl Future<Output = T>) -> T {
    let begun = Instant::now();
    let result = work.await;
    debug!(phase, duration = ?begun.elapsed(), "task phase ended");
    result
}
