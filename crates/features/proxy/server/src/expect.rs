//! `Expect: 100-continue`: the client is asked for its body only when the task has asked for it (RFC 9110, 10.1.1).

use std::pin::Pin;
use std::time::Duration;

use http::{Request, StatusCode};
use tokio::sync::watch;

/// A task that ignores the header gets the body after this time.
const CONTINUE_TIMEOUT: Duration = Duration::from_secs(1);

/// Ready when the body may be read. Its timeout begins with the first poll, which follows the request's head.
pub(crate) struct Continue(pub Pin<Box<dyn Future<Output = ()> + Send + Sync>>);

impl Continue {
    /// The receiver turns true when the body is released.
    pub fn of<B>(request: &mut Request<B>) -> (Self, watch::Receiver<bool>) {
        let (release, is_released) = watch::channel(false);
        let by_task = release.clone();
        hyper::ext::on_informational(request, move |response| {
            if response.status() == StatusCode::CONTINUE {
                by_task.send_replace(true);
            }
        });
        let mut released = is_released.clone();
        let wait = async move {
            let _ = tokio::time::timeout(CONTINUE_TIMEOUT, released.changed()).await;
            release.send_replace(true);
        };
        (Self(Box::pin(wait)), is_released)
    }
}

impl std::fmt::Debug for Continue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Continue")
    }
}
