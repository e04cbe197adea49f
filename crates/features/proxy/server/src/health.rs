//! The results of active health checks.

use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The results of a service's health check, by task.
#[derive(Debug, Default)]
pub(crate) struct Health(Mutex<HashMap<SocketAddr, Checked>>);

#[derive(Debug, Default)]
struct Checked {
    has_failed: bool,
    /// When the last probe ended. `None` while one runs.
    at: Option<Instant>,
}

impl Health {
    pub fn has_failed(&self, task: &SocketAddr) -> bool {
        self.0.lock().get(task).is_some_and(|it| it.has_failed)
    }

    pub fn record(&self, task: SocketAddr, has_failed: bool) {
        let at = Some(Instant::now());
        self.0.lock().insert(task, Checked { has_failed, at });
    }

    /// The tasks to probe now. `unhealthy_interval` applies to those that have failed.
    pub fn take_due(
        &self,
        tasks: impl Iterator<Item = SocketAddr>,
        interval: Duration,
        unhealthy_interval: Duration,
    ) -> HashSet<SocketAddr> {
        let mut results = self.0.lock();
        let (mut before, mut due) = (std::mem::take(&mut *results), HashSet::new());
        for task in tasks {
            let last = before.remove(&task);
            let is_due = last.as_ref().is_none_or(|it| {
                it.at.is_some_and(|at| {
                    at.elapsed()
                        >= if it.has_failed {
                            unhealthy_interval
                        } else {
                            interval
                        }
                })
            });
            let mut checked = last.unwrap_or_default();
            if is_due {
                checked.at = None;
                due.insert(task);
            }
            results.insert(task, checked);
        }
        due
    }
}
