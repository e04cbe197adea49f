//! Requests to managers that may be restarting.

use std::time::{Duration, Instant};

use skep_client::CliErrorKind;

use crate::error::CliError;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Enough for an election.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);
/// No stream of events outlives the restart of a manager.
pub(super) const POLL_PAUSE: Duration = Duration::from_millis(500);

pub(super) async fn timed<T>(
    request: impl Future<Output = Result<T, CliError>>,
) -> Result<T, CliError> {
    within(REQUEST_TIMEOUT, request).await
}

pub(super) async fn within<T>(
    timeout: Duration,
    request: impl Future<Output = Result<T, CliError>>,
) -> Result<T, CliError> {
    let answer = tokio::time::timeout(timeout, request).await;
    answer.unwrap_or_else(|_| Err(CliError::new("the request timed out")))
}

/// Whether a connection or a daemon has failed, so that the same request may succeed.
pub(super) fn is_transient(error: &CliError) -> bool {
    error.kind == CliErrorKind::ConnectionLost || error.status >= Some(500)
}

/// Repeats a request that fails for another reason than a missing object.
pub(super) async fn eventually<T, F: Future<Output = Result<T, CliError>>>(
    request: impl Fn() -> F,
) -> Result<T, CliError> {
    let deadline = Instant::now() + RETRY_TIMEOUT;
    loop {
        match timed(request()).await {
            Err(error) if !error.is_not_found() && Instant::now() < deadline => {}
            result => return result,
        }
        tokio::time::sleep(POLL_PAUSE).await;
    }
}
