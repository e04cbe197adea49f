//! Active health checks: probes the tasks of services that have one, and marks those that fail.

use std::sync::Arc;
use std::time::Duration;

use http::{Request, Uri};

use crate::proxy::Proxy;
use crate::request_body::Question;
use crate::services::{Service, Task};
use crate::shared::Shared;
use crate::table::Check;

/// How often the table is scanned for due checks.
const LOOK: Duration = Duration::from_secs(1);

/// Runs for as long as the process does.
pub(crate) async fn run(shared: Arc<Shared>) {
    let proxy = Arc::new(Proxy::new(&shared));
    let mut look = tokio::time::interval(LOOK);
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
        look.tick().await;
        round += 1;
        for service in &checked {
            let Some(check) = &service.spec.check else {
                continue;
            };
            if round.is_multiple_of((check.interval_ms / 1_000).max(1)) {
                for task in service.tasks().iter() {
                    tokio::spawn(look_at(Arc::clone(&proxy), task.clone(), check.clone()));
                }
            }
        }
    }
}

async fn look_at(proxy: Arc<Proxy>, task: Task, check: Check) {
    let mut request = Request::new(Question::Whole(bytes::Bytes::new()));
    let Ok(uri) = check.path.parse::<Uri>() else {
        return;
    };
    *request.uri_mut() = uri;
    let asked = proxy.ask_task(&task, request);
    let limit = Duration::from_millis(check.timeout_ms);
    let answer = tokio::time::timeout(limit, asked).await.ok().flatten();
    let is_well = answer.is_some_and(|status| status.is_success() || status.is_redirection());
    let address = task.upstream.address;
    match is_well {
        true => proxy.shared.failing.remove(&address),
        false => {
            let until_next = Duration::from_millis(check.interval_ms) + limit + LOOK;
            proxy.shared.failing.add_for(address, until_next);
        }
    }
}
