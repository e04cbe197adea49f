//! Judges the canaries of updates by their traffic. The orchestrator starts them, and acts on the verdict.

mod counters;
mod verdict;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use skep_api::Program;
use skep_async::boxed;
use skep_async_trait::async_trait;
use skep_manager::support::{Canary, CanaryState, ControlError};
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Term, WriteHooks};
use skep_objects::CANARY_LABEL;
use skep_objects::canary::CanaryMode;
use skep_objects::jobs::UpdateKind;
use skep_objects::swarmkit::Service;
use skep_store::records::{Record as _, UnreadableRecord};
use skep_store::{Store, StoreObject as _, Tx, TxError, View};
use skep_supervisor::{ServiceError, StatusHandle};
use tokio::task::{AbortHandle, JoinSet};

use self::counters::Reading;
use crate::inputs;

#[derive(Debug)]
pub(super) struct Canaries(pub Arc<dyn Program>);

#[async_trait]
impl LeaderService for Canaries {
    fn name(&self) -> &'static str {
        "canaries"
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        let work = self.follow(&term.store, status);
        term.stop.run_until_cancelled(work).await.unwrap_or(Ok(()))
    }
}

impl WriteHooks for Canaries {
    fn on_service_removal(&self, tx: &mut Tx, service: &Service) -> Result<(), TxError> {
        Canary::clear(tx, &service.id)
    }
}

impl ReadHooks for Canaries {}

impl Diagnostics for Canaries {
    fn unreadable_records(&self, view: &View) -> Vec<UnreadableRecord> {
        Canary::unreadable(view)
    }
}

impl Canaries {
    /// A new leader begins each period again.
    async fn follow(&self, store: &Store, status: &StatusHandle) -> Result<(), ServiceError> {
        let (_, mut watch) = store.watch();
        let mut changed = Vec::from_iter(watch.view().services().map(|service| service.id.clone()));
        let mut judges = JoinSet::new();
        let mut by_service = BTreeMap::<String, AbortHandle>::new();
        loop {
            for id in changed.drain(..) {
                by_service.remove(&id).inspect(AbortHandle::abort);
                if let Some(canary) = stored(&store.view(), &id)
                    && let CanaryState::Running(CanaryMode::Timed(period)) = canary.state
                {
                    let judge = judge(store.clone(), self.0.clone(), id.clone(), canary, period);
                    by_service.insert(id, judges.spawn(boxed(judge)));
                }
            }
            tokio::select! {
                event = watch.recv() => {
                    let Some(event) = event else { return Ok(()) };
                    changed.extend(Canary::service_in(&event).map(str::to_owned));
                }
                Some(Ok(judged)) = judges.join_next() => {
                    judged?;
                    status.succeeded();
                }
            }
        }
    }
}

fn stored(view: &View, id: &str) -> Option<Canary> {
    Canary::of(view, view.service(id)?).ok()?
}

async fn judge(
    store: Store,
    program: Arc<dyn Program>,
    id: String,
    canary: Canary,
    period: Duration,
) -> Result<(), ServiceError> {
    let daemon = program.daemon().map_err(|error| error.message)?;
    let mut start = Reading::take(&daemon, &store, &id).await;
    let mut periods = 0;
    let verdict = loop {
        tokio::time::sleep(period).await;
        periods += 1;
        let end = Reading::take(&daemon, &store, &id).await;
        if let Some(verdict) = verdict::after(&end.since(&start), periods) {
            break verdict;
        }
        start = end;
    };
    let conclude = |tx: &mut Tx| match tx.service(&id).cloned() {
        Some(service) if stored(tx, &id) == Some(canary) => Canary::set(tx, &service, verdict),
        _ => Ok(()),
    };
    Ok(store.update(conclude).await?)
}

/// Lets the update continue, whatever its canary's traffic is.
pub(super) fn promote(tx: &mut Tx, id: &str) -> Result<(), ControlError> {
    let service = tx.service(id).cloned();
    let service = service.ok_or_else(|| ControlError::not_found("service", id))?;
    let state = Canary::of(tx, &service)
        .map_err(TxError::from)?
        .map(|canary| canary.state);
    let is_at_canary = service
        .update_status
        .as_ref()
        .is_some_and(|status| status.kind() == UpdateKind::Canary);
    match state {
        Some(CanaryState::Running(_)) if is_at_canary => Ok(Canary::set(
            tx,
            &service,
            CanaryState::Passed("promoted".to_owned()),
        )?),
        Some(CanaryState::Passed(_)) if is_at_canary => Ok(()),
        _ => {
            let message = service
                .update_status
                .as_ref()
                .map(|status| format!(": {}", status.message));
            Err(ControlError::Invalid(format!(
                "service {} has no running canary{}",
                service.name(),
                message.unwrap_or_default()
            )))
        }
    }
}

/// Refuses the label where it cannot work. `service` has the new spec.
pub(super) fn check(view: &View, service: &Service) -> Result<(), String> {
    let Some(mode) = service.spec.as_ref().and_then(CanaryMode::of) else {
        return Ok(());
    };
    mode.map_err(|why| format!("invalid value of label {CANARY_LABEL}: {why}"))?;
    let obstacle =
        skep_manager::dockerd_refusal(view, "it").or_else(|| Canary::obstacle(view, service));
    match obstacle.or_else(|| moved_port(view, service)) {
        Some(why) => Err(format!(
            "service {} cannot have the label {CANARY_LABEL}: {why}",
            service.name()
        )),
        None => Ok(()),
    }
}

/// Routes change at once, so the old tasks would get their requests at the port of the new version.
fn moved_port(view: &View, service: &Service) -> Option<String> {
    let stored = view.service(&service.id)?;
    let task = |service: &Service| service.spec.as_ref()?.task.clone();
    let (old, new) = (inputs::ports(view, stored), inputs::ports(view, service));
    let why =
        "its route's port changes, also for the old tasks. Deploy this change without the label";
    (!old.is_empty() && !new.is_subset(&old) && task(stored) != task(service))
        .then(|| why.to_owned())
}
