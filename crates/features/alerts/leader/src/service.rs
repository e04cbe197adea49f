//! Checks for problems while a channel is set, and sends the changes.

use std::time::Duration;

use skep_async::Backoff;
use skep_async_trait::async_trait;
use skep_manager::{
    Diagnostics, LeaderService, LocalManager, ReadHooks, Reference, Term, WriteHooks,
};
use skep_objects::SMTP_SECRET_LABEL;
use skep_objects::problems::{NodeFacts, Problem, spare_managers};
use skep_objects::swarmkit::ListNodesRequest;
use skep_store::{Store, View};
use skep_supervisor::{Degradation, ServiceError, StatusHandle};
use tokio::time::Instant;

use crate::alerts::Firing;
use crate::channel::{Channel, Destination, HttpProxy, smtp_secret};
use crate::notices;
use crate::quorum::Leaderless;
use crate::recent_reports::RecentReports;

const NAME: &str = "alerts";
/// Problems also begin and end as time passes, so they are not found by events alone.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(300);

/// Sends alerts.
pub struct Alerts(pub HttpProxy);

/// Whose problems are sent.
#[derive(Clone, Copy)]
enum Source<'a> {
    Leader(&'a Term, &'a StatusHandle),
    Manager(&'a LocalManager),
}

/// The last attempt to send, if it failed.
struct Failure {
    destination: Destination,
    /// The state that it would have led to. A further change does not wait for `retry_at`.
    firing: Firing,
    retry_at: Instant,
    _degradation: Option<Degradation>,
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
        let work = self.follow(&term.store, Source::Leader(term, status));
        term.stop.run_until_cancelled(work).await;
        Ok(())
    }

    async fn run_on_manager(&self, manager: &LocalManager) {
        self.follow(&manager.store, Source::Manager(manager)).await;
    }
}

impl WriteHooks for Alerts {
    fn references(&self, view: &View) -> Vec<Reference> {
        Vec::from_iter(smtp_secret(view).map(|it| Reference::by_setting(&it.id, SMTP_SECRET_LABEL)))
    }
}

impl ReadHooks for Alerts {}

impl Diagnostics for Alerts {}

impl Alerts {
    /// Each channel has its own state, so that one that fails neither delays nor repeats the alerts of the other.
    async fn follow(&self, store: &Store, source: Source<'_>) {
        tokio::join!(
            self.follow_channel(store, source, Channel::Webhook),
            self.follow_channel(store, source, Channel::Email)
        );
    }

    async fn follow_channel(&self, store: &Store, source: Source<'_>, channel: Channel) {
        while channel.wait_until_set(store).await {
            self.send_while_set(store, source, channel).await;
        }
    }

    async fn send_while_set(&self, store: &Store, source: Source<'_>, channel: Channel) {
        // A new leader cannot know what the previous one has sent, and a repeated alert is better than a missing one.
        let mut firing = Firing::default();
        let mut backoff = Backoff::polling(CHECK_INTERVAL, MAX_RETRY_DELAY);
        let mut failure: Option<Failure> = None;
        let mut reported = RecentReports::default();
        let mut leaderless = Leaderless::default();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let Some(destination) = channel.destination(&store.view()) else {
                return;
            };
            if failure
                .take_if(|it| it.destination != destination)
                .is_some()
            {
                backoff.reset();
            }
            let (problems, status) = match source {
                Source::Leader(term, status) => match problems(term).await {
                    Some(problems) => (problems, Some(status)),
                    None => continue,
                },
                Source::Manager(manager) => (lost_quorum(manager, &mut leaderless), None),
            };
            let problems = reported.keep(problems, Instant::now());
            let (changes, now) = firing.compare(&problems);
            if failure
                .as_ref()
                .is_some_and(|failed| failed.firing == now && Instant::now() < failed.retry_at)
            {
                continue;
            }
            // The next attempt sends the changes that there are by then.
            let mut sent = destination.send(&changes, &self.0).await;
            if sent.is_ok() && matches!(source, Source::Leader(..)) {
                firing.clone_from(&now);
                sent = notices::send(store, channel, &destination, &self.0).await;
            }
            if let Err(error) = sent {
                if !changes.is_empty() {
                    tracing::warn!(%error, "sending an alert failed, and is retried");
                }
                failure = Some(Failure {
                    destination,
                    firing: now,
                    retry_at: Instant::now() + backoff.next_delay(),
                    _degradation: status.map(|it| it.degrade(error.to_string())),
                });
                continue;
            }
            if let Some(status) = status.filter(|_| !changes.is_empty()) {
                status.succeeded();
            }
            firing = now;
            failure = None;
            backoff.reset();
        }
    }
}

/// `None` if the leader cannot tell. Without the nodes, their problems would be sent as resolved. And a leader that hears no
/// majority is about to step down, after which [`lost_quorum`] tells a lost quorum from an election.
async fn problems(term: &Term) -> Option<Vec<Problem>> {
    let nodes = term
        .control
        .list_nodes(tonic::Request::new(ListNodesRequest::default()))
        .await
        .ok()?;
    let nodes = nodes.into_inner().nodes;
    spare_managers(&Vec::from_iter(nodes.iter().map(NodeFacts::of)))?;
    let view = term.store.view();
    let mut of_leader = term.services.leader_problems(&view, &term.engines);
    // A failed channel cannot report itself.
    of_leader.retain(|problem| problem.source != NAME);
    Some(
        term.services
            .problems(&view, &nodes, &term.engines.loads(), of_leader),
    )
}

fn lost_quorum(manager: &LocalManager, leaderless: &mut Leaderless) -> Vec<Problem> {
    let (view, id) = (manager.store.view(), manager.node_id.as_str());
    let name = view.node(id).map(|it| NodeFacts::of(it).name);
    let why = (manager.why_leaderless)();
    Vec::from_iter(leaderless.check(id, name.as_deref().unwrap_or(id), why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_minute_without_a_leader_is_a_lost_quorum() {
        let mut leaderless = Leaderless::default();
        for (seconds, is_lost) in [(20, false), (55, false), (60, true), (20, false)] {
            let mut problem = None;
            for _ in 0..=seconds / CHECK_INTERVAL.as_secs() {
                problem = leaderless.check("id", "m1", Some("no leader".to_owned()));
            }
            assert_eq!(problem.is_some(), is_lost, "{seconds} s");
            assert_eq!(leaderless.check("id", "m1", None), None);
        }
    }
}
