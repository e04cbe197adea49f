//! `/configs/*`, and `/dashboard/configs/*` for those in which the dashboard keeps its users and its signing key.
//! Neither reaches the configs of the other, so `docker config rm $(docker config ls -q)` removes no user.

use http::StatusCode;
use skep_manager::dashboard_configs::{LABEL, is_dashboard_config, is_dashboard_spec};
use skep_objects::api::config::ConfigSpec;
use skep_objects::api::secret::IdResponse;
use skep_objects::labels::Kind;
use skep_objects::swarmkit as proto;

use super::{Manager, ask, filters, lookup};
use crate::http::call::{self, Call, Response};
use crate::http::error::{ApiError, Result};
use crate::http::label_check;
use skep_objects::convert::secret;

/// The configs that a route reaches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scope {
    Docker,
    Dashboard,
}

impl Scope {
    fn has(self, config: &proto::Config) -> bool {
        is_dashboard_config(config) == (self == Self::Dashboard)
    }

    async fn find(self, manager: &Manager, reference: &str) -> Result<proto::Config> {
        let config = Some(lookup::config(manager, reference).await?);
        let config = config.filter(|config| self.has(config));
        config.ok_or_else(|| ApiError::not_found(format!("config {reference} not found")))
    }

    /// Refuses a spec that would put a config into the other scope.
    fn checked(self, spec: ConfigSpec) -> Result<proto::ConfigSpec> {
        let spec = secret::to_config_spec(spec);
        match (self, is_dashboard_spec(&spec)) {
            (Self::Docker, false) | (Self::Dashboard, true) => Ok(spec),
            (Self::Docker, true) => Err(reserved(&format!("label {LABEL}"))),
            (Self::Dashboard, false) => Err(ApiError::invalid(format!("label {LABEL} is missing"))),
        }
    }
}

pub async fn route(call: Call, path: &[&str]) -> Result<Response> {
    use Scope::{Dashboard, Docker};
    match (call.method().as_str(), path) {
        ("GET", ["configs"]) => list(&call, Docker).await,
        ("POST", ["configs", "create"]) => create(call, Docker).await,
        ("GET", ["configs", id]) => {
            let found = Docker.find(&call.api.manager()?, id).await?;
            call::ok(&secret::from_config(&found))
        }
        ("DELETE", ["configs", id]) => remove(&call, Docker, id).await,
        ("POST", ["configs", id, "update"]) => update(call, Docker, id).await,
        ("GET", ["dashboard", "configs"]) => list(&call, Dashboard).await,
        ("POST", ["dashboard", "configs", "create"]) => create(call, Dashboard).await,
        ("DELETE", ["dashboard", "configs", id]) => remove(&call, Dashboard, id).await,
        ("POST", ["dashboard", "configs", id, "update"]) => update(call, Dashboard, id).await,
        _ => Err(ApiError::no_route()),
    }
}

fn reserved(what: &str) -> ApiError {
    ApiError::invalid(format!(
        "{what} is reserved for the dashboard: manage its users with 'skep dashboard user'"
    ))
}

async fn list(call: &Call, scope: Scope) -> Result<Response> {
    let manager = call.api.manager()?;
    let filters = Some(filters::configs(&call.query.filters()?)?);
    let mut configs = ask!(manager, list_configs, proto::ListConfigsRequest { filters })?.configs;
    configs.retain(|config| scope.has(config));
    call::ok(&configs.iter().map(secret::from_config).collect::<Vec<_>>())
}

async fn create(mut call: Call, scope: Scope) -> Result<Response> {
    let spec: ConfigSpec = call.json().await?;
    label_check::new(Kind::Config, &spec)?;
    // A config with such a name would keep the dashboard from creating its own. Names are unique in any case.
    let name = spec.name.to_lowercase();
    if scope == Scope::Docker
        && (name == "skep-dashboard-key" || name.starts_with("skep-dashboard-person-"))
    {
        return Err(reserved(&format!("name {}", spec.name)));
    }
    let manager = call.api.manager()?;
    let request = proto::CreateConfigRequest {
        spec: Some(scope.checked(spec)?),
    };
    let created = ask!(manager, create_config, request)?
        .config
        .unwrap_or_default();
    call::json(StatusCode::CREATED, &IdResponse { id: created.id })
}

async fn remove(call: &Call, scope: Scope, id: &str) -> Result<Response> {
    let manager = call.api.manager()?;
    let config_id = scope.find(&manager, id).await?.id;
    ask!(
        manager,
        remove_config,
        proto::RemoveConfigRequest { config_id }
    )?;
    Ok(call::empty(StatusCode::NO_CONTENT))
}

async fn update(mut call: Call, scope: Scope, id: &str) -> Result<Response> {
    let spec: ConfigSpec = call.json().await?;
    let index = call.query.version("config")?;
    let manager = call.api.manager()?;
    let current = scope.find(&manager, id).await?;
    label_check::update(Kind::Config, &spec, &secret::from_config(&current).spec)?;
    let request = proto::UpdateConfigRequest {
        config_id: current.id,
        config_version: Some(proto::Version { index }),
        spec: Some(scope.checked(spec)?),
    };
    ask!(manager, update_config, request)?;
    Ok(call::empty(StatusCode::OK))
}
