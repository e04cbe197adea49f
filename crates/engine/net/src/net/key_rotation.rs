//! Replaces the node's key for encrypted networks when it is old.

use std::sync::Weak;
use std::time::Duration;

use skep_async::boxed;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;

use super::Inner;

/// The interval of the check of the node's key, and so how long an old key is still accepted. It is
/// longer than all nodes need to learn a new key.
const CHECK_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// The task that checks the key; it ends when dropped.
#[derive(Debug)]
pub(super) struct KeyRotation(AbortHandle);

impl KeyRotation {
    pub fn spawn(inner: Weak<Inner>, runtime: &Handle) -> Self {
        let rotate = async move {
            let mut tick = tokio::time::interval(CHECK_INTERVAL);
            tick.tick().await;
            loop {
                tick.tick().await;
                let Some(inner) = inner.upgrade() else { return };
                // It writes a file, and waits for the lock.
                let maintain = move || inner.state().swarm.maintain_key();
                let _ = skep_async::spawn_blocking(maintain).await;
            }
        };
        Self(runtime.spawn(boxed(rotate)).abort_handle())
    }
}

impl Drop for KeyRotation {
    fn drop(&mut self) {
        self.0.abort();
    }
}
