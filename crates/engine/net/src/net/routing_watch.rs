//! Decides when the daemon's routing rules and routes are checked.

use std::sync::Weak;
use std::time::Duration;

use skep_async::{boxed, spawn_blocking};
use skep_netlink::route::RouteWatch;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use super::Inner;

/// For what the host's kernel does not announce: other namespaces, and the routes of a link that was down.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Between a removal and the check. A program that deletes rules until none is left must come to an end.
const CHECK_DELAY: Duration = Duration::from_millis(250);

/// Checks until it is dropped.
pub(super) fn spawn(
    inner: Weak<Inner>,
    runtime: &Handle,
    watch: RouteWatch,
) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(runtime.spawn(boxed(run(inner, watch))))
}

async fn run(inner: Weak<Inner>, mut watch: RouteWatch) {
    let mut next_check = Instant::now() + CHECK_INTERVAL;
    loop {
        match timeout_at(next_check, watch.removed()).await {
            Ok(Ok(())) => sleep(CHECK_DELAY).await,
            // The regular check finds the same, only later.
            Ok(Err(_)) => sleep_until(next_check).await,
            Err(_) => {}
        }
        let is_regular = Instant::now() >= next_check;
        if is_regular {
            next_check = Instant::now() + CHECK_INTERVAL;
        }
        let Some(inner) = inner.upgrade() else { return };
        // It waits for the lock, and for the kernel.
        let check = spawn_blocking(move || {
            let mut state = inner.state();
            state.restore_routing();
            if is_regular {
                state.restore_routing_of_containers();
            }
        });
        let _ = check.await;
    }
}
