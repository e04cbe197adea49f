//! Checks that this node's tasks listen on the ports of their routes, before a request fails.
//!
//! It reads a container's sockets, and does not connect: programs log such connections, or serve only one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use skep_agent::is_listening;
use skep_engine::Engine;
use skep_objects::api::encode::parse_time;
use skep_rpc::Backoff;
use skep_supervisor::StatusHandle;
use tokio::task::AbortHandle;

use super::failed_routes::no_listener;

/// A program may take this long to start. Until then the cause is shown only on its task.
const START_GRACE: Duration = Duration::from_secs(60);
/// Later, it may close its listener for this long, as when it reloads or its task stops.
const RESTART_GRACE: Duration = Duration::from_secs(5);
/// The kernel has no event for a listener that opens or closes.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);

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
    /// By backend.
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
        let (engine, status, routed) = (self.engine.clone(), self.status.clone(), routed.clone());
        let check = async move {
            let service = routed.task_name.split('.').next().unwrap_or_default();
            let pid = || container.borrow().pid;
            loop {
                let mut pauses =
                    Backoff::polling(Duration::from_millis(100), Duration::from_secs(5));
                let mut reported = None;
                while !is_listening(pid(), routed.port).await {
                    if reported.is_none() {
                        let grace =
                            START_GRACE.saturating_sub(uptime(&engine, &routed.task_name).await);
                        let report = status.degrade_after(
                            grace.max(RESTART_GRACE),
                            no_listener(routed.port, service),
                        );
                        reported = Some(report.about("tasks", &routed.task_id));
                    }
                    tokio::time::sleep(pauses.next_delay()).await;
                }
                drop(reported);
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        };
        Some(Check(skep_async::spawn(check).abort_handle()))
    }
}

async fn uptime(engine: &Engine, container: &str) -> Duration {
    let inspected = engine.inspect(container, false).await.ok();
    let started = inspected.and_then(|it| parse_time(&it.state.started_at));
    started
        .and_then(|it| SystemTime::from(it).elapsed().ok())
        .unwrap_or_default()
}
