//! When a request is abandoned, and for how long it is repeated.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Notify;

/// As in restic.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// For failures that are probably permanent.
pub(super) const SHORT_RETRY_TIMEOUT: Duration = Duration::from_secs(20);
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(60);
const CHUNK_BYTES: usize = 16 << 10;

/// What this job has seen of the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Contact {
    /// The address may be wrong.
    None,
    Answered,
    /// The job has failed, and its cleanup must not take as long again.
    GivenUp,
}

impl Contact {
    pub fn retry_timeout(self) -> Duration {
        match self {
            Self::Answered => RETRY_TIMEOUT,
            Self::None | Self::GivenUp => SHORT_RETRY_TIMEOUT,
        }
    }
}

/// Tells a slow transfer from a stalled one.
#[derive(Debug, Clone, Default)]
pub(super) struct Activity(Arc<Notify>);

impl Activity {
    pub fn record(&self) {
        self.0.notify_one();
    }

    /// A request body that records activity whenever the connection takes a chunk.
    pub fn body(&self, content: &[u8]) -> reqwest::Body {
        let (activity, mut rest) = (self.clone(), Bytes::copy_from_slice(content));
        let chunks = std::iter::from_fn(move || {
            activity.record();
            let chunk = rest.split_to(rest.len().min(CHUNK_BYTES));
            (!chunk.is_empty()).then_some(Ok::<_, Infallible>(chunk))
        });
        reqwest::Body::wrap_stream(futures::stream::iter(chunks))
    }

    /// Fails `transfer` after `timeout` without activity.
    pub async fn watch<T>(
        &self,
        timeout: Duration,
        transfer: impl Future<Output = Result<T, String>>,
    ) -> Result<T, String> {
        let stalled = async {
            while tokio::time::timeout(timeout, self.0.notified())
                .await
                .is_ok()
            {}
        };
        tokio::select! {
            done = transfer => done,
            () = stalled => Err(format!("no data was transferred for {timeout:?}")),
        }
    }
}
