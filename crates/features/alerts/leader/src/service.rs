//! Checks the swarm for problems while it has a webhook, and posts the changes.

use std::time::Duration;

use skep_async_trait::async_trait;
use skep_backoff::Backoff;
use skep_manager::support::labels_of_swarm;
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Term, WriteHooks};
use skep_objects::problems::{Problem, WEBHOOK_LABEL};
use skep_objects::swarmkit::ListNodesRequest;
use skep_store::{Object, Store, View};
use skep_supervisor::{Degradation, ServiceError, StatusHandle};
use tokio::time::Instant;

use crate::alerts::{Changes, Firing};
use crate::recent_reports::RecentReports;

const NAME: &str = "alerts";
/// Problems also begin and end as time passes, so they are not found by events alone.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(300);
const SEND_TIMEOUT: Duration = Duration::from_secs(10);

/// Gives the daemon's HTTP proxy settings.
pub type HttpProxy = Box<dyn Fn() -> reqwest::Result<reqwest::Proxy> + Send + Sync>;

/// Sends alerts.
pub struct Alerts(pub HttpProxy);

#[derive(Debug, thiserror::Error)]
enum SendError {
    #[error("the webhook cannot be reached: {0}")]
    Unreachable(String),
    #[error("the webhook answers with status {0}")]
    Refused(u16),
}

/// The last attempt to send, if it failed.
struct Failure {
    url: String,
    retry_at: Instant,
    _degradation: Degradation,
}

impl From<reqwest::Error> for SendError {
    fn from(error: reqwest::Error) -> Self {
        Self::Unreachable(error.without_url().to_string())
    }
}

impl std::fmt::Debug for Alerts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Alerts")
    }
}

#[async_trait]
impl LeaderService for Alerts {
    fn name(&self) -> &'static str {
        NAME
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        let work = async {
            // With a webhook from before this term, the previous leader has sent alerts.
            let mut firing = webhook(&term.store.view()).is_none().then(Firing::default);
            while wait_for_webhook(&term.store).await {
                self.send_while_set(term, status, firing).await;
                firing = Some(Firing::default());
            }
        };
        term.stop.run_until_cancelled(work).await;
        Ok(())
    }
}

impl WriteHooks for Alerts {}

impl ReadHooks for Alerts {}

impl Diagnostics for Alerts {}

impl Alerts {
    async fn send_while_set(&self, term: &Term, status: &StatusHandle, mut firing: Option<Firing>) {
        let mut backoff = Backoff::polling(CHECK_INTERVAL, MAX_RETRY_DELAY);
        let mut failure: Option<Failure> = None;
        let mut reported = RecentReports::default();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let Some(url) = webhook(&term.store.view()) else {
                return;
            };
            if failure.take_if(|it| it.url != url).is_some() {
                backoff.reset();
            }
            if failure
                .as_ref()
                .is_some_and(|it| Instant::now() < it.retry_at)
            {
                continue;
            }
            let problems = reported.keep(problems(term).await, Instant::now());
            let before = firing.get_or_insert_with(|| Firing::of_previous_leader(&problems));
            let (changes, now) = before.compare(&problems);
            if !changes.is_empty() {
                // The next attempt sends the changes that there are by then.
                if let Err(error) = self.send(&url, &changes).await {
                    tracing::warn!(%error, "sending an alert failed, and is retried");
                    failure = Some(Failure {
                        url,
                        retry_at: Instant::now() + backoff.next_delay(),
                        _degradation: status.degrade(error.to_string()),
                    });
                    continue;
                }
                status.succeeded();
            }
            *before = now;
            failure = None;
            backoff.reset();
        }
    }

    /// A client has all CAs of the system in memory, so each of these rare requests gets its own.
    async fn send(&self, url: &str, changes: &Changes) -> Result<(), SendError> {
        let client =
            skep_web::client(Some(self.0()?), SEND_TIMEOUT).map_err(SendError::Unreachable)?;
        let request = client.post(url).header("content-type", "application/json");
        let response = request.body(changes.message().to_string()).send().await?;
        match response.status() {
            status if status.is_success() => Ok(()),
            status => Err(SendError::Refused(status.as_u16())),
        }
    }
}

async fn problems(term: &Term) -> Vec<Problem> {
    let nodes = term
        .control
        .list_nodes(tonic::Request::new(ListNodesRequest::default()))
        .await;
    let nodes = nodes.map(|it| it.into_inner().nodes).unwrap_or_default();
    let view = term.store.view();
    let mut of_leader = term.services.leader_problems(&view, &term.engines);
    // A failed webhook cannot report itself.
    of_leader.retain(|problem| problem.source != NAME);
    term.services
        .problems(&view, &nodes, &term.engines.loads(), of_leader)
}

/// Returns false if the store has closed.
async fn wait_for_webhook(store: &Store) -> bool {
    let (view, mut watch) = store.watch();
    let mut is_set = webhook(&view).is_some();
    drop(view);
    while !is_set {
        let Some(event) = watch.recv().await else {
            return false;
        };
        is_set =
            matches!(event.object(), Some(Object::Cluster(_))) && webhook(&store.view()).is_some();
    }
    true
}

fn webhook(view: &View) -> Option<String> {
    let url = labels_of_swarm(view.the_cluster()?)?.get(WEBHOOK_LABEL)?;
    (!url.is_empty()).then(|| url.clone())
}
