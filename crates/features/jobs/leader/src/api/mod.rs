//! Registers the feature, with its routes and its checks of specs.

mod attached;
mod checks;
mod clients;
mod logs;
mod runs;

use std::sync::Arc;

use skep_api::Role::{Admin, Operator, Viewer};
use skep_api::{Call, Daemon, Feature, Finding, Result, Route, ServiceChange, Setup, call};
use skep_async_trait::async_trait;
use skep_objects::jobs::reads_cronjob_labels;
use skep_objects::swarmkit::ClusterSpec;

use crate::service::Jobs;

const ROUTES: &[Route] = &[
    Route::unaudited("GET services/*/runs", Viewer, |call, id| {
        Box::pin(runs::runs(call, id))
    }),
    Route::audited(
        "POST services/*/run",
        Operator,
        |it| format!("ran a one-off task of the service {}", it.name),
        |call, id| Box::pin(runs::run(call, id)),
    )
    .operation("a one-off task of {}"),
    Route::audited(
        "POST services/*/attach",
        Operator,
        |it| format!("attached to the service {}", it.name),
        |call, id| Box::pin(attached::attach(call, id)),
    ),
    Route::unaudited("POST services/*/heartbeat", Operator, |call, id| {
        Box::pin(attached::heartbeat(call, id))
    }),
    Route::unaudited("GET swarm/attached-jobs", Admin, |call, _| {
        Box::pin(async move { call::ok(&attached::report(&call.api)?) })
    }),
];

#[derive(Debug)]
pub struct JobsFeature;

#[async_trait]
impl Feature for JobsFeature {
    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn register(&self, setup: &mut Setup) {
        setup.add_leader(Jobs(Arc::new(logs::JobsDaemon(setup.program.clone()))));
        setup.add_state(parking_lot::Mutex::new(clients::JobClients::default()));
    }

    async fn admit_service(&self, call: &Call, change: &mut ServiceChange) -> Result<()> {
        let warnings = checks::check_service(call, &change.spec, change.kind)?;
        change.warnings.extend(warnings);
        Ok(())
    }

    fn admit_swarm(
        &self,
        daemon: &Daemon,
        spec: &ClusterSpec,
        current: Option<&ClusterSpec>,
    ) -> Result<()> {
        match reads_cronjob_labels(Some(spec)) && !reads_cronjob_labels(current) {
            true => checks::require_support(daemon, "schedules"),
            false => Ok(()),
        }
    }

    async fn findings(&self, daemon: &Daemon) -> Vec<Finding> {
        // A worker knows no jobs.
        attached::findings(daemon).await.unwrap_or_default()
    }
}
