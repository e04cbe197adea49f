//! The steps that a service's spec passes before the leader gets it, in a creation, an update and a dry run.

use http::StatusCode;
use skep_api::{ApiError, ChangeKind, Result, ServiceChange, secret_variables};
use skep_manager::local_data::refuse_empty_source;
use skep_objects::api::service as api;
use skep_objects::convert::service::{from_spec, to_spec};
use skep_objects::labels::{Kind, bound_ports};
use skep_objects::swarmkit::{self as proto, container_spec::PullOptions};

use super::networks;
use crate::http::call::Call;
use crate::http::{label_check, version};

pub async fn admit(
    call: Call,
    kind: ChangeKind,
    mut body: api::ServiceSpec,
    mut current: Option<proto::Service>,
) -> Result<ServiceChange> {
    let (api, manager) = (call.api.clone(), call.api.manager()?);
    let own = api.swarm.node_id().unwrap_or_default();
    if let Ok(view) = api.swarm.view()
        && let Some(refusal) = skep_manager::outdated_refusal(&view, &own)
    {
        return Err(ApiError::invalid(refusal));
    }
    let current_spec = current.as_ref().and_then(|it| it.spec.as_ref());
    // A rollback ignores the body.
    if kind != ChangeKind::Rollback {
        label_check::update(Kind::Service, &body, &current_spec.map(from_spec))?;
    }
    version::services::drop_newer(call.version, &mut body);
    let mut spec = to_spec(body)?;
    // A deployment may create networks and secrets first. In a dry run, a missing one counts as a change.
    let allow = |missing: StatusCode, result: Result<()>| match result {
        Err(error) if kind.is_dry() && error.status == missing => Ok(()),
        result => result,
    };
    if let Some(task) = &mut spec.task {
        for network in task.networks.chunks_mut(1) {
            let found = networks::to_ids(&api, &manager, network).await;
            allow(StatusCode::NOT_FOUND, found)?;
        }
    }
    if let Some(current) = current_spec.filter(|_| kind != ChangeKind::Rollback) {
        bound_ports::refuse_opening(current, &spec).map_err(ApiError::invalid)?;
    }
    let found = secret_variables::resolve(&manager, &mut spec, current_spec).await;
    allow(StatusCode::BAD_REQUEST, found)?;
    if let Some(task) = container(Some(&mut spec)) {
        task.pull_options = match (call.header("x-registry-auth"), &mut current) {
            ("", None) => None,
            ("", Some(current)) => kept_credentials(call.query.get("registryAuthFrom"), current)?,
            (auth, _) => Some(PullOptions {
                registry_auth: auth.to_owned(),
            }),
        };
    }
    let warnings = Vec::from_iter(without_effect(&spec));
    let mut change = ServiceChange {
        kind,
        spec,
        current,
        warnings,
    };
    let call = call.with(api.daemon.clone());
    for feature in api.features {
        feature.admit_service(&call, &mut change).await?;
    }
    // Last, because the volumes of a new image change the mounts.
    if kind != ChangeKind::Rollback && changes_mounts(&change) {
        refuse_empty_source(&api.swarm.view()?, &change.spec).map_err(ApiError::invalid)?;
    }
    Ok(change)
}

fn changes_mounts(change: &ServiceChange) -> bool {
    let current = change.current.as_ref();
    let old = current.and_then(|service| service.spec.as_ref()?.container_spec());
    let both = old.zip(change.spec.container_spec());
    both.is_some_and(|(old, new)| old.mounts != new.mounts)
}

/// A warning for a setting that dockerd also accepts and ignores.
fn without_effect(spec: &proto::ServiceSpec) -> Option<String> {
    let resources = spec.task.as_ref()?.resources.as_ref()?;
    let limits = resources.limits.as_ref();
    let has_memory = limits.is_some_and(|limits| limits.memory_bytes > 0);
    let text = "the swap limit has no effect without a memory limit";
    (resources.swap_bytes.is_some() && !has_memory).then(|| text.to_owned())
}

fn container(spec: Option<&mut proto::ServiceSpec>) -> Option<&mut proto::ContainerSpec> {
    spec?.task.as_mut()?.container_spec_mut()
}

/// Credentials stay when an update brings none: those of the spec now, or of the one before.
fn kept_credentials(from: &str, current: &mut proto::Service) -> Result<Option<PullOptions>> {
    let spec = match from {
        "" | "spec" => current.spec.as_mut(),
        "previous-spec" => match current.previous_spec.as_mut() {
            Some(previous) => Some(previous),
            None => return Err(ApiError::internal("service does not have a previous spec")),
        },
        _ => return Err(ApiError::internal("unsupported registryAuthFrom value")),
    };
    let none = || ApiError::internal("service does not use container tasks");
    Ok(container(spec).ok_or_else(none)?.pull_options.clone())
}
