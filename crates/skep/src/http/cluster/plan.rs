//! `POST /services/plan`: which tasks a spec would restart, the kinds of its mounts, and which data it would move.

use std::collections::BTreeSet;

use serde_json::json;
use skep_api::{ChangeKind, ServiceChange};
use skep_manager::support::{Mode, is_dirty, is_live};
use skep_objects::api::service as api;
use skep_objects::swarmkit::Service;
use skep_store::{StoreObject as _, View};

use super::admission::admit;
use crate::http::call::{self, Call, Response};
use crate::http::error::{ApiError, Result};

pub async fn service(mut call: Call) -> Result<Response> {
    let body: api::ServiceSpec = call.json().await?;
    call.api.manager()?;
    let view = call.api.swarm.view()?;
    let stored = view
        .by_name::<Service>(&body.name)
        .next()
        .map(|it| Service::clone(it));
    let ServiceChange { spec, current, .. } = admit(call, ChangeKind::DryRun, body, stored).await?;
    let mut service = current.unwrap_or_default();
    (service.spec, service.spec_version) = (Some(spec), None);
    let mounts = skep_manager::local_data::mount_places(&view, &service.clone().into());
    call::ok(&json!({
        "Restarts": restarts(&view, &service),
        "Mounts": mounts.map_err(|error| ApiError::internal(error.to_string()))?,
        "Data": skep_manager::local_data::preview(&view, &service),
    }))
}

/// The names of the tasks that the orchestrator would replace.
fn restarts(view: &View, service: &Service) -> BTreeSet<String> {
    let mode = Mode::of(service);
    if service.id.is_empty() || mode.is_job() || matches!(mode, Mode::Replicated { replicas: 0 }) {
        return BTreeSet::new();
    }
    view.tasks_by_service(&service.id)
        .filter(|task| is_live(task) && is_dirty(view, service, task))
        .map(|task| match task.slot {
            0 => format!("{}.{}", service.name(), task.node_id),
            slot => format!("{}.{slot}", service.name()),
        })
        .collect()
}
