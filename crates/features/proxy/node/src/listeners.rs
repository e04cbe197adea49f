//! Checks that this node's tasks listen on the ports of their routes, before a request fails.
//!
//! It reads a container's sockets, and does not connect: programs log such connections, or serve only one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use skep_agent::is_listening;
use skep_engine::Engine;
use skep_rpc::Backoff;
use skep_supervisor::StatusHandle;
use tokio::task::AbortHandle;

use super::failed_routes::no_listener;

/// A program may take this long to start. Until then the cause is shown only on its task.
const START_GRACE: Duration = Duration::from_secs(60);

/// A task in rotation, with a port that a route leads to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RoutedPort {
    pub task_id: String,
    /// Also its container's.
    pub task_name: String,
    pub port: u16,
}

pub(super) struct ListenerChecks {
    engine: Engine,
    status: StatusHandle,
    /// By backend. A check that has ended stays, so that it is not repeated.
    checks: BTreeMap<String, BTreeMap<RoutedPort, Check>>,
}

struct Check(AbortHandle);

impl Drop for Check {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl ListenerChecks {
    pub fn new(engine: Engine, status: StatusHandle) -> Self {
        Self {
            engine,
            status,
            checks: BTreeMap::new(),
        }
    }

    /// Ends the checks of backends that no longer exist.
    pub fn retain(&mut self, exists: impl Fn(&str) -> bool) {
        self.checks.retain(|backend, _| exists(backend));
    }

    /// Takes the tasks of a backend. Those of other nodes are ignored.
    pub fn set(&mut self, backend: &str, ports: BTreeSet<RoutedPort>) {
        let mut before = self.checks.remove(backend).unwrap_or_default();
        let checks = ports.into_iter().filter_map(|port| {
            let check = before.remove(&port).or_else(|| self.start(&port))?;
            Some((port, check))
        });
        let checks = checks.collect();
        self.checks.insert(backend.to_owned(), checks);
    }

    fn start(&self, routed: &RoutedPort) -> Option<Check> {
        let container = self.engine.watch_container(&routed.task_name).ok()?;
        let (routed, status) = (routed.clone(), self.status.clone());
        // The kernel has no event for a new listener.
        let check = async move {
            let service = routed.task_name.split('.').next().unwrap_or_default();
            let mut pauses = Backoff::polling(Duration::from_millis(100), Duration::from_secs(5));
            let pid = || container.borrow().pid;
            let mut reported = None;
            while !is_listening(pid(), routed.port).await {
                reported.get_or_insert_with(|| {
                    let report =
                        status.degrade_after(START_GRACE, no_listener(routed.port, service));
                    report.about("tasks", &routed.task_id)
                });
                tokio::time::sleep(pauses.next_delay()).await;
            }
        };
        Some(Check(tokio::spawn(check).abort_handle()))
    }
}
