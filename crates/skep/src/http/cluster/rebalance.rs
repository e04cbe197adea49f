//! `POST /services/{id}/rebalance`, which only skep has. The leader moves the service's tasks one at a
//! time, start-first, until they are evenly spread; see the orchestrator's `rebalance`.

use std::collections::BTreeMap;

use proto::service_spec::Mode;
use skep_manager::local_data::DataSlot;
use skep_manager::{RebalanceRequest, RecordClient};
use skep_objects::Strategy;
use skep_objects::api::service::ServiceUpdateResponse;
use skep_objects::swarmkit as proto;

use super::lookup;
use crate::http::call::{self, Call, Response};
use crate::http::error::{ApiError, Result};

/// Stores the request. Repeating it while the rebalancing runs has no effect.
pub async fn service(call: &Call, id: &str) -> Result<Response> {
    let manager = call.api.manager()?;
    let service = lookup::service(&manager, id).await?;
    let cluster = lookup::cluster(&manager).await?;
    check(&service, &cluster)?;
    let requests = RecordClient::new(call.api.swarm.control()?);
    requests.put(&service.id, &RebalanceRequest).await?;
    let data = DataSlot::of_service(&call.api.swarm.view()?, &service.into(), 1);
    let text = "its tasks stay with their local data: use `skep service move`, or set skep.lost-after=0s for a cache";
    let warnings = data.map(|_| vec![text.to_owned()]);
    call::ok(&ServiceUpdateResponse { warnings })
}

fn check(service: &proto::Service, cluster: &proto::Cluster) -> Result<()> {
    let spec = service.spec.clone().unwrap_or_default();
    let name = spec
        .annotations
        .as_ref()
        .map_or("", |annotations| &annotations.name);
    if !matches!(spec.mode, Some(Mode::Replicated(_)) | None) {
        return Err(ApiError::invalid(format!(
            "service {name} cannot be rebalanced: only replicated services have tasks that can move"
        )));
    }
    let labels = |annotations: Option<&proto::Annotations>| {
        annotations.map_or_else(BTreeMap::new, |annotations| annotations.labels.clone())
    };
    let of_swarm = cluster
        .spec
        .as_ref()
        .and_then(|spec| spec.annotations.as_ref());
    let strategy = Strategy::choose(&labels(spec.annotations.as_ref()), Some(&labels(of_swarm)));
    if strategy != Strategy::Spread {
        return Err(ApiError::invalid(format!(
            "service {name} cannot be rebalanced: its placement strategy is not spread"
        )));
    }
    Ok(())
}
