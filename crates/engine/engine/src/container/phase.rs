//! Logs how long each phase of a container's start takes, so that the log shows what a slow start waits for.

use std::time::Instant;

use tracing::{Span, debug, info_span};

use super::Container;

/// Does the work of a phase, and logs its duration in the span of the container.
pub(super) async fn log_phase<T>(phase: &'static str, work: impl Future<Output = T>) -> T {
    let begun = Instant::now();
    let result = work.await;
    debug!(phase, duration = ?begun.elapsed(), "container start phase finished");
    result
}

impl Container {
    /// Span for an operation on the container, inside the caller's span.
    pub(super) fn span(&self) -> Span {
        info_span!("container", container.id = %self.id)
    }

    /// Span for work that lasts as long as the container runs, and so outlives the request that started it.
    pub(super) fn background_span(&self) -> Span {
        info_span!(parent: None, "container", container.id = %self.id)
    }
}
