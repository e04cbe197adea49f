//! Active health checks: probes the tasks of services that have one, and marks those that fail.

use std::sync::Arc;
use std::time::Duration;

use http::{Request, Uri};
use skep_middleware::table::HealthCheck;

use crate::proxy::Proxy;
use crate::request_body::RequestBody;
use crate::services::{Service, Task};
use crate::shared::Shared;

/// How often the table is scanned for due checks.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);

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
            let [interval, unhealthy_interval] = [check.interval_ms, check.unhealthy_interval_ms]
                .map(|it| Duration::from_millis(it).saturating_sub(SCAN_INTERVAL / 2));
            let tasks = service.tasks();
            let due = service.health.take_due(
                tasks.iter().map(|it| it.upstream.address),
                interval,
                unhealthy_interval,
            );
            for task in tasks
                .iter()
                .filter(|it| due.contains(&it.upstream.address))
                .cloned()
            {
                let (proxy, service, check) =
                    (Arc::clone(&proxy), Arc::clone(service), check.clone());
                skep_async::spawn(async move {
                    let has_failed = !passes(&proxy, &task, check).await;
                    service.health.record(task.upstream.address, has_failed);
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
