//! The span of a build in the daemon's log: it names the build on every line about it.

use std::time::Instant;

use tracing::{Instrument as _, debug, info_span};

/// Does the work of a build in its span, and logs how long it took. `id` is what the client calls it.
pub(crate) async fn in_build_span<T, E>(
    id: &str,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let span = info_span!("build", build.id = id);
    let logged = async {
        let started = Instant::now();
        let result = work.await;
        // Why it failed is for the client: errors quote commands, which may have secrets in them.
        match result.is_ok() {
            true => debug!(duration = ?started.elapsed(), "build completed"),
            false => debug!(duration = ?started.elapsed(), "build failed"),
        }
        result
    };
    logged.instrument(span).await
}
