//! Active health checks: probes the tasks of services that have one, and marks those that fail.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::{Request, Uri};
use parking_lot::Mutex;

use crate::proxy::Proxy;
use crate::request_body::RequestBody;
use crate::services::{Service, Task};
use crate::shared::Shared;
use crate::table::HealthCheck;

/// How often the table is scanned for due checks.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// The results of a service's health check, by task.
#[derive(Debug, Default)]
pub(crate) struct Health(Mutex<HashMap<SocketAddr, Checked>>);

#[derive(Debug, Default)]
struct Checked {
    has_failed: bool,
    /// None while a probe runs.
    at: Option<Instant>,
}

impl Health {
    pub fn has_failed(&self, task: &SocketAddr) -> bool {
        self.0.lock().get(task).is_some_and(|it| it.has_failed)
    }

    /// The tasks to probe now. One that has failed is probed at each scan, because it may only have been starting.
    fn take_due(&self, tasks: &[Task], interval: Duration) -> Vec<Task> {
        let mut results = self.0.lock();
        let (mut before, mut due) = (std::mem::take(&mut *results), Vec::new());
        for task in tasks {
            let last = before.remove(&task.upstream.address);
            let is_due = last.as_ref().is_none_or(|it| {
                it.at
                    .is_some_and(|at| it.has_failed || at.elapsed() + SCAN_INTERVAL / 2 >= interval)
            });
            let mut checked = last.unwrap_or_default();
            if is_due {
                checked.at = None;
                due.push(task.clone());
            }
            results.insert(task.upstream.address, checked);
        }
        due
    }
}

/// Runs for as long as the process does.
pub(crate) async fn run(shared: Arc<Shared>) {
    let proxy = Arc::new(Proxy::new(&shared));
    let mut scan = tokio::time::interval(SCAN_INTERVAL);
    let mut changed = shared.gone();
    scan.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        let serving = shared.serving();
        let checked: Vec<_> = serving.services.values().cloned().collect();
        let checked = checked.into_iter().filter(|it| it.spec.check.is_some());
        let checked: Vec<Arc<Service>> = checked.collect();
        drop(serving);
        if checked.is_empty() {
            // Nothing to do until the table changes.
            if matches!(
                changed.recv().await,
                Err(tokio::sync::broadcast::error::RecvError::Closed)
            ) {
                return;
            }
            continue;
        }
        scan.tick().await;

        for service in &checked {
            let Some(check) = &service.spec.check else {
                continue;
            };
            for task in service
                .health
                .take_due(&service.tasks(), Duration::from_millis(check.interval_ms))
            {
                let (proxy, service, check) =
                    (Arc::clone(&proxy), Arc::clone(service), check.clone());
                tokio::spawn(async move {
                    let has_failed = !passes(&proxy, &task, check).await;
                    service.health.0.lock().insert(
                        task.upstream.address,
                        Checked {
                            has_failed,
                            at: Some(Instant::now()),
                        },
                    );
                });
            }
        }
    }
}

async fn passes(proxy: &Proxy, task: &Task, check: HealthCheck) -> bool {
    let mut request = Request::new(RequestBody::Whole(bytes::Bytes::new()));
    let Ok(uri) = format!("/{}", check.path.trim_start_matches('/')).parse::<Uri>() else {
        return false;
    };
    *request.uri_mut() = uri;
    let mut to = task.upstream.clone();
    to.address.set_port(check.port.unwrap_or(to.address.port()));
    to.scheme = check.scheme.unwrap_or(to.scheme);
    request.headers_mut().extend(
        check
            .host
            .and_then(|it| it.parse().ok())
            .map(|it| (http::header::HOST, it)),
    );
    let sent = proxy.probe(to, request);
    let limit = Duration::from_millis(check.timeout_ms);
    let response = tokio::time::timeout(limit, sent).await.ok().flatten();
    response.is_some_and(|status| status.is_success() || status.is_redirection())
}
