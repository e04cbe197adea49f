//! Active health checks: probes the tasks of services that have one, and marks those that fail.

use std::sync::Arc;
use std::time::Duration;

use http::{Request, Uri};

use crate::proxy::Proxy;
use crate::request_body::RequestBody;
use crate::services::{Service, Task};
use crate::shared::Shared;
use crate::table::HealthCheck;

/// How often the table is scanned for due checks.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// Runs for as long as the process does.
pub(crate) async fn run(shared: Arc<Shared>) {
    let proxy = Arc::new(Proxy::new(&shared));
    let mut scan = tokio::time::interval(SCAN_INTERVAL);
    let mut changed = shared.gone();
    let mut round = 0_u64;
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
        round += 1;
        for service in &checked {
            let Some(check) = &service.spec.check else {
                continue;
            };
            if round.is_multiple_of((check.interval_ms / 1_000).max(1)) {
                for task in service.tasks().iter() {
                    tokio::spawn(probe(Arc::clone(&proxy), task.clone(), check.clone()));
                }
            }
        }
    }
}

async fn probe(proxy: Arc<Proxy>, task: Task, check: HealthCheck) {
    let mut request = Request::new(RequestBody::Whole(bytes::Bytes::new()));
    let Ok(uri) = check.path.parse::<Uri>() else {
        return;
    };
    *request.uri_mut() = uri;
    let sent = proxy.probe(&task, request);
    let limit = Duration::from_millis(check.timeout_ms);
    let response = tokio::time::timeout(limit, sent).await.ok().flatten();
    let is_healthy = response.is_some_and(|status| status.is_success() || status.is_redirection());
    let address = task.upstream.address;
    match is_healthy {
        true => proxy.shared.failing.remove(&address),
        false => {
            let until_next = Duration::from_millis(check.interval_ms) + limit + SCAN_INTERVAL;
            proxy.shared.failing.add_for(address, until_next);
        }
    }
}
