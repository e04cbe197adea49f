//! Registers the feature and its routes. They read this manager's copy of the store.

use skep_api::Role::Viewer;
use skep_api::{ApiError, Call, Feature, Response, Result, Route, Setup, call, lookup};

use crate::records::{Failures, NodeEvents};
use crate::service::History;

const ROUTES: &[Route] = &[
    Route::unaudited("GET services/*/failures", Viewer, |call, id| {
        Box::pin(failures(call, id))
    }),
    Route::unaudited("GET history", Viewer, |call, _| {
        Box::pin(async move {
            let found = NodeEvents::load(&call.api.swarm.view()?);
            call::ok(&found.map_err(|error| ApiError::internal(error.to_string()))?)
        })
    }),
];

#[derive(Debug)]
pub struct HistoryFeature;

impl Feature for HistoryFeature {
    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn register(&self, setup: &mut Setup) {
        setup.add_leader(History(setup.program.clone()));
    }
}

async fn failures(call: Call, id: &str) -> Result<Response> {
    let service = lookup::service(&call.api.manager()?, id).await?;
    let found = Failures::load(&call.api.swarm.view()?, &service.id);
    call::ok(&found.map_err(|error| ApiError::internal(error.to_string()))?)
}
