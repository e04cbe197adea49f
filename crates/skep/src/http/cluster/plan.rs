//! `POST /services/plan`: which tasks a spec would restart, and which data it would move.
//!
//! Viewers may call it, so it changes nothing, and contacts neither a registry nor a worker.

use std::collections::BTreeSet;

use serde_json::json;
use skep_manager::support::{Mode, is_dirty, is_live};
use skep_objects::ErrorKind;
use skep_objects::api::service as api;
use skep_objects::convert::service::to_spec;
use skep_objects::swarmkit::{Service, ServiceSpec};
use skep_store::{StoreObject as _, View};

use super::{networks, secret_variables};
use crate::http::call::{self, Call, Response};
use crate::http::error::{Result, status_of};
use crate::http::version;

pub async fn service(mut call: Call) -> Result<Response> {
    let mut body: api::ServiceSpec = call.json().await?;
    let manager = call.api.manager()?;
    let view = call.api.swarm.view()?;
    let stored = view.by_name::<Service>(&body.name).next();
    let mut service = stored.map(|it| Service::clone(it)).unwrap_or_default();
    version::services::drop_newer(call.version, &mut body);
    let mut spec = to_spec(body)?;
    // A deployment may create networks and secrets first. A missing one counts as a change.
    if let Some(task) = &mut spec.task {
        for network in task.networks.chunks_mut(1) {
            let found = networks::to_ids(&call.api, &manager, network).await;
            allow(ErrorKind::NotFound, found)?;
        }
    }
    let found = secret_variables::resolve(&manager, &mut spec, service.spec.as_ref()).await;
    allow(ErrorKind::InvalidArgument, found)?;
    keep_hidden_fields(&mut spec, service.spec.as_ref());
    (service.spec, service.spec_version) = (Some(spec), None);
    call::ok(&json!({
        "Restarts": restarts(&view, &service),
        "Data": skep_manager::local_data::preview(&view, &service),
    }))
}

fn allow(kind: ErrorKind, result: Result<()>) -> Result<()> {
    match result {
        Err(error) if error.status == status_of(kind) => Ok(()),
        result => result,
    }
}

/// Clients cannot send back the credentials or the digest of an unchanged image. An update keeps both.
fn keep_hidden_fields(spec: &mut ServiceSpec, current: Option<&ServiceSpec>) {
    let old = current.and_then(|it| it.task.as_ref()?.container_spec());
    let new = spec.task.as_mut().and_then(|it| it.container_spec_mut());
    let (Some(old), Some(new)) = (old, new) else {
        return;
    };
    new.pull_options.clone_from(&old.pull_options);
    if new.image == old.shown_image() {
        new.image.clone_from(&old.image);
        new.image_resolution.clone_from(&old.image_resolution);
    }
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
