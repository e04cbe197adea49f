//! The list of a daemon's services, and the loop that restarts one.

use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::FutureExt as _;
use parking_lot::Mutex;
use skep_async::Backoff;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::status::{Entry, ServiceStatus, StatusHandle, StatusParts};

const FIRST_DELAY: Duration = Duration::from_millis(50);
/// Short, because the lease of a replicated volume may wait for a stream to reconnect.
const MAX_DELAY: Duration = Duration::from_secs(2);

/// Why a run of a service has ended.
pub type ServiceError = Box<dyn std::error::Error + Send + Sync>;

/// The services of one daemon. A cheap clone.
#[derive(Debug, Clone, Default)]
pub struct Supervisor {
    entries: Arc<Mutex<Vec<Weak<Entry>>>>,
    changes: watch::Sender<()>,
}

impl Supervisor {
    /// Lists a service until the last clone of the handle is dropped.
    #[must_use]
    pub fn register(&self, name: &'static str) -> StatusHandle {
        let handle = StatusHandle::new(name, self.changes.clone());
        let mut all = self.entries.lock();
        all.retain(|entry| entry.strong_count() > 0);
        all.push(Arc::downgrade(&handle.0));
        handle
    }

    /// By name.
    #[must_use]
    pub fn statuses(&self) -> Vec<ServiceStatus> {
        let mut all: Vec<_> = self.handles().iter().map(StatusHandle::status).collect();
        all.sort_by_key(|status| status.name);
        all
    }

    /// The same, with the causes that concern objects apart.
    #[must_use]
    pub fn parts(&self) -> Vec<StatusParts> {
        let mut all: Vec<_> = self.handles().iter().map(StatusHandle::parts).collect();
        all.sort_by_key(|parts| parts.own.name);
        all
    }

    /// Completes when the state of a service may differ from that at the time of this call.
    pub fn changed(&self) -> impl Future<Output = ()> + use<> {
        let mut changes = self.changes.subscribe();
        let due = self
            .handles()
            .iter()
            .filter_map(StatusHandle::next_due)
            .min();
        async move {
            match due {
                Some(due) => drop(tokio::time::timeout_at(due, changes.changed()).await),
                None => drop(changes.changed().await),
            }
        }
    }

    fn handles(&self) -> Vec<StatusHandle> {
        let entries = self.entries.lock();
        entries
            .iter()
            .filter_map(Weak::upgrade)
            .map(StatusHandle)
            .collect()
    }
}

/// Calls `run` until it returns `Ok`, or `stop` is cancelled. A run that is under way has to notice `stop` itself, so
/// that it can clean up.
pub async fn supervise<F>(
    status: &StatusHandle,
    stop: &CancellationToken,
    mut run: impl FnMut() -> F,
) where
    F: Future<Output = Result<(), ServiceError>>,
{
    let mut backoff = Backoff::doubling(FIRST_DELAY, MAX_DELAY);
    loop {
        let error = match AssertUnwindSafe(run()).catch_unwind().await {
            Ok(Ok(())) => return status.finished(),
            Ok(Err(error)) => error.to_string(),
            // Only in builds that unwind. A release aborts, and systemd restarts the daemon.
            Err(_) => "it panicked".to_owned(),
        };
        if status.failed(error) {
            backoff.reset();
        }
        let delay = tokio::time::sleep(backoff.next_delay());
        if stop.run_until_cancelled(delay).await.is_none() {
            return;
        }
        status.restarted();
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::{FAILURE_GRACE, ServiceState};

    fn states(supervisor: &Supervisor) -> Vec<ServiceState> {
        supervisor
            .statuses()
            .into_iter()
            .map(|it| it.state)
            .collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_service_is_restarted_with_backoff_and_counts_as_failed_when_errors_last() {
        let (supervisor, stop) = (Supervisor::default(), CancellationToken::new());
        let (status, is_broken) = (supervisor.register("test"), Cell::new(true));
        let run = || async {
            if is_broken.get() {
                return Err("no route".into());
            }
            status.succeeded();
            stop.cancelled().await;
            Ok(())
        };
        let observe = async {
            tokio::time::sleep(FAILURE_GRACE / 2).await;
            assert_eq!(states(&supervisor), [ServiceState::Running]);
            tokio::time::sleep(FAILURE_GRACE * 10).await;
            assert_eq!(
                states(&supervisor),
                [ServiceState::Failed("no route".into())]
            );
            assert_eq!(status.status().last_success, None);
            // The delay is random, and half of the longest on average.
            assert!((50..250).contains(&status.status().restarts));
            is_broken.set(false);
            tokio::time::sleep(2 * MAX_DELAY).await;
            assert_eq!(states(&supervisor), [ServiceState::Running]);
            assert!(status.status().last_success.is_some());
            stop.cancel();
        };
        tokio::join!(supervise(&status, &stop, run), observe);
    }

    #[tokio::test(start_paused = true)]
    async fn a_panic_is_a_restart_and_a_stop_ends_the_restarts() {
        let (status, stop) = (
            Supervisor::default().register("test"),
            CancellationToken::new(),
        );
        let run = || async {
            assert_ne!(status.status().restarts, 0, "the first run panics");
            stop.cancel();
            Err("stopped".into())
        };
        supervise(&status, &stop, run).await;
        assert_eq!(status.status().restarts, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_watcher_is_woken_by_a_cause_and_by_the_end_of_its_delay() {
        let supervisor = Supervisor::default();
        let status = supervisor.register("test");
        let is_woken = async |changed| tokio::time::timeout(FAILURE_GRACE, changed).await.is_ok();
        assert!(!is_woken(supervisor.changed()).await);
        let hanging = status.degrade_after(FAILURE_GRACE / 2, "it hangs");
        assert_eq!(states(&supervisor), [ServiceState::Running]);
        assert!(is_woken(supervisor.changed()).await);
        assert_eq!(
            states(&supervisor),
            [ServiceState::Degraded("it hangs".into())]
        );
        let changed = supervisor.changed();
        drop(hanging);
        assert!(is_woken(changed).await);
    }

    #[test]
    fn a_service_is_degraded_while_a_cause_exists_and_listed_while_its_handle_does() {
        let supervisor = Supervisor::default();
        let status = supervisor.register("test");
        let mut causes: Vec<_> = ["a", "b", "c", "d", "e"]
            .map(|it| status.degrade(it))
            .into();
        assert_eq!(
            states(&supervisor),
            [ServiceState::Degraded("a; b; c; and 2 more".into())]
        );
        causes.truncate(1);
        assert_eq!(states(&supervisor), [ServiceState::Degraded("a".into())]);
        causes.clear();
        assert_eq!(states(&supervisor), [ServiceState::Running]);
        drop(status);
        assert_eq!(states(&supervisor), []);
    }
}
