//! Draining of a service's last tasks. Their successors may wait for their end, and so do all new requests.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use tokio::time::Instant;

/// How long open requests may delay the stop signal.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct LastTasks {
    /// The current tasks, or else the most recent ones.
    addresses: Vec<IpAddr>,
    /// Since when the service has had no task.
    left_at: Option<Instant>,
    /// A proxy on some node has had an open request to one of them.
    was_busy: bool,
}

impl LastTasks {
    pub fn set(&mut self, addresses: Vec<IpAddr>) {
        if addresses.is_empty() {
            self.left_at.get_or_insert_with(Instant::now);
        } else {
            *self = Self {
                addresses,
                ..Self::default()
            };
        }
    }

    pub fn note_draining(&mut self, tasks: &BTreeSet<IpAddr>) {
        self.was_busy |= self.addresses.iter().any(|it| tasks.contains(it));
    }

    /// Whether open requests no longer delay the stop signal.
    pub fn is_overdue(&self) -> bool {
        self.left_at.is_some_and(|it| it.elapsed() >= DRAIN_TIMEOUT)
    }

    /// The latest time of the stop signal, if open requests have delayed it.
    pub fn drain_deadline(&self) -> Option<Instant> {
        Some(self.left_at.filter(|_| self.was_busy)? + DRAIN_TIMEOUT)
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::sync::Arc;

    use skep_middleware::table;

    use super::*;
    use crate::services::{Service, Wait};

    const TASK: [u8; 4] = [10, 0, 0, 1];

    fn service() -> Service {
        let service = Service::new("web", &table::Service::default(), Arc::default());
        service.set_tasks([SocketAddr::from((TASK, 80))]);
        service
    }

    #[tokio::test(start_paused = true)]
    async fn an_open_request_delays_the_last_task_for_a_limited_time() {
        let service = service();
        let _request = service.tasks()[0].clone();
        service.set_tasks([]);
        assert_eq!(service.busy_tasks(), [IpAddr::from(TASK)]);
        tokio::time::sleep(DRAIN_TIMEOUT).await;
        service.set_tasks([]);
        assert!(service.busy_tasks().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn new_requests_wait_longer_only_for_a_last_task_that_drains() {
        for (draining, seconds) in [(TASK, 15), ([10, 0, 0, 2], 5)] {
            let service = service();
            service.set_tasks([]);
            service.note_draining(&BTreeSet::from([draining.into()]));
            for expected in [seconds, 5] {
                let start = Instant::now();
                assert_eq!(service.wait_for_task().await, Wait::TooLong);
                assert_eq!(start.elapsed().as_secs(), expected);
            }
        }
    }
}
