//! Tries again what could not be set up, because the kernel does not report when a port or a VXLAN id becomes free.

use std::sync::{Arc, Weak};
use std::time::Duration;

use skep_async::{Backoff, boxed, spawn_blocking};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::AbortHandle;

use super::Inner;

const FIRST_DELAY: Duration = Duration::from_millis(200);
const MAX_DELAY: Duration = Duration::from_secs(5);

/// The task that retries; it ends when dropped.
#[derive(Debug)]
pub(super) struct Retry {
    needed: Arc<Notify>,
    task: AbortHandle,
}

impl Retry {
    /// Notifying `needed` starts the retries too.
    pub fn spawn(inner: Weak<Inner>, needed: Arc<Notify>, runtime: &Handle) -> Self {
        let task = runtime
            .spawn(boxed(run(inner, needed.clone())))
            .abort_handle();
        Self { needed, task }
    }

    /// Starts the retries, unless they are running.
    pub fn start(&self) {
        self.needed.notify_one();
    }
}

impl Drop for Retry {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn run(inner: Weak<Inner>, needed: Arc<Notify>) {
    let mut backoff = Backoff::polling(FIRST_DELAY, MAX_DELAY);
    loop {
        // A retry that leaves something to do starts the next one.
        needed.notified().await;
        tokio::time::sleep(backoff.next_delay()).await;
        let Some(inner) = inner.upgrade() else { return };
        // It waits for the lock, and for the kernel.
        if let Ok(true) = spawn_blocking(move || inner.retry()).await {
            backoff.reset();
        }
    }
}
