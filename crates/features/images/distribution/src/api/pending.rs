//! The leader continues the lookups that took too long for their clients, and then applies the specs.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use skep_api::{Daemon, Program};
use skep_async_trait::async_trait;
use skep_manager::local_data::refuse_empty_source;
use skep_manager::support::{PendingLookup, with_features};
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Term, WriteHooks};
use skep_objects::swarmkit::{GetServiceRequest, Service, ServiceSpec};
use skep_store::StoreObject as _;
use skep_store::records::Record as _;
use skep_supervisor::{ServiceError, StatusHandle};

use super::complete;
use super::lookup::{Lookup, without_pending};

#[derive(Debug)]
pub struct PendingLookups(pub Arc<dyn Program>);

#[async_trait]
impl LeaderService for PendingLookups {
    fn name(&self) -> &'static str {
        "image lookups"
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        let work = self.follow(term, status);
        term.stop.run_until_cancelled(work).await.unwrap_or(Ok(()))
    }
}

impl WriteHooks for PendingLookups {}

impl ReadHooks for PendingLookups {}

impl Diagnostics for PendingLookups {}

impl PendingLookups {
    async fn follow(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        let (view, mut watch) = term.store.watch();
        let mut new: Vec<_> = PendingLookup::all(&view).flatten().collect();
        drop(view);
        let mut lookups = FuturesUnordered::new();
        // By service and version. The lookup of a request that was replaced runs to its end, without an effect.
        let mut running = BTreeSet::new();
        status.succeeded();
        loop {
            for pending in new.drain(..) {
                let key = (pending.service_id.clone(), pending.version);
                if pending.failure.is_none() && running.insert(key.clone()) {
                    let daemon = self.0.daemon().map_err(|error| error.message)?;
                    lookups.push(async move { finish(&daemon, term, pending).await.map(|()| key) });
                }
            }
            tokio::select! {
                event = watch.recv() => {
                    let Some(event) = event else { return Ok(()) };
                    // The event may be the record's removal.
                    if let Some(name) = PendingLookup::name_in(&event) {
                        new.extend(PendingLookup::get(&term.store.view(), name).ok().flatten());
                    }
                }
                Some(finished) = lookups.next() => {
                    running.remove(&finished?);
                }
            }
        }
    }
}

async fn finish(daemon: &Daemon, term: &Term, pending: PendingLookup) -> Result<(), ServiceError> {
    let request = GetServiceRequest {
        service_id: pending.service_id.clone(),
        insert_defaults: false,
    };
    let Ok(found) = with_features::get(&term.store.view(), &term.services, &request) else {
        // The service was removed, and the record with it.
        return Ok(());
    };
    let shown = found.service.unwrap_or_default();
    let outcome = look_up(daemon, pending.spec.0.clone(), &shown).await;
    term.store
        .update(|tx| with_features::finish_lookup(tx, &term.services, &pending, outcome))
        .await?;
    Ok(())
}

/// Returns the spec to apply, or why there is none.
async fn look_up(
    daemon: &Daemon,
    mut spec: ServiceSpec,
    shown: &Service,
) -> Result<ServiceSpec, String> {
    let lookup = Lookup::new(daemon, spec.pending_lookup().unwrap_or_default());
    if let Some(container) = spec.container_spec_mut() {
        container.image_resolution = None;
    }
    let current = without_pending(shown);
    let completed = complete(&lookup, spec, current.as_ref()).await;
    let (spec, warnings) = completed.map_err(|error| format!("it was refused: {error}"))?;
    if spec.has_unresolved_image() {
        // The last warning says why.
        return Err(warnings.last().cloned().unwrap_or_default());
    }
    let view = daemon.swarm.view().map_err(|error| error.to_string())?;
    refuse_empty_source(&view, &spec)?;
    for warning in warnings {
        tracing::info!(
            service.name = shown.name(),
            reason = warning,
            "image lookup ended with a notice"
        );
    }
    Ok(spec)
}
