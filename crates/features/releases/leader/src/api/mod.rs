//! Registers the feature, with its routes.

mod admission;
mod deployer;

use std::sync::Arc;

use serde::de::DeserializeOwned;
use skep_api::Role::{Operator, Viewer};
use skep_api::{
    ApiError, Call, ChangeKind, Feature, Program, Response, Result, Route, ServiceChange, Setup,
    call, call_leader, task_output,
};
use skep_async_trait::async_trait;
use skep_objects::capabilities::Capability;
use skep_objects::convert::service::from_spec;
use skep_objects::release::{Accepted, Release, ReleaseRequest, RollbackRequest};
use skep_objects::stack::Survey;
use skep_objects::swarmkit::NodeRole;
use skep_rpc::skep_v1::releases_client::ReleasesClient;
use skep_store::records::Record as _;
use tonic::{Code, Status};

pub use self::deployer::DeployerFeature;
use crate::event_loop::TaskOutput;
use crate::history;
use crate::messages::{Action, Deployment, Query, Submission};
use crate::records::{Progress, Source};
use crate::service::Releases;
use crate::timeline::Timeline;
use crate::{data_plan, objects, specs, stacks};

const ROUTES: &[Route] = &[
    Route::unaudited("GET stacks/kept-objects", Viewer, |call, _| {
        Box::pin(async move { kept_objects(&call) })
    }),
    Route::unaudited("GET stacks/*/releases", Viewer, |call, stack| {
        Box::pin(async move { call::ok(&list(&call, stack, None).await?) })
    }),
    Route::unaudited("GET stacks/*/releases/*", Viewer, |call, path| {
        Box::pin(inspect(call, path))
    }),
    Route::unaudited("GET stacks/*/releases/*/services", Viewer, |call, path| {
        Box::pin(async move { services(&call, path) })
    }),
    Route::unaudited("GET stacks/*/record", Viewer, |call, stack| {
        Box::pin(async move { inspect_stack(&call, stack) })
    }),
    Route::unaudited("GET stacks/*/rollback", Viewer, |call, stack| {
        Box::pin(async move { rollback_target(&call, stack) })
    }),
    Route::unaudited("GET stacks/*/timeline", Viewer, |call, stack| {
        Box::pin(async move {
            call::ok(&Timeline::of(&call.api.swarm.view()?, stack).map_err(internal)?)
        })
    }),
    // It may have the content of secrets.
    Route::unaudited("GET stacks/*/source", Operator, |call, stack| {
        Box::pin(async move { source(&call, stack) })
    }),
    Route::audited(
        "POST stacks/*/survey",
        Operator,
        |it| format!("looked for the paths of the stack {}", it.name),
        |call, stack| Box::pin(survey(call, stack)),
    ),
    Route::audited(
        "POST stacks/*/record",
        Operator,
        |it| format!("deployed the stack {}", it.name),
        |call, stack| Box::pin(record(call, stack)),
    ),
    Route::audited(
        "POST stacks/*/releases",
        Operator,
        |it| format!("deployed the stack {}", it.name),
        |call, stack| Box::pin(deploy(call, stack)),
    ),
    Route::audited(
        "POST stacks/*/check",
        Operator,
        |it| format!("checked a release of the stack {}", it.name),
        |call, stack| Box::pin(check(call, stack)),
    ),
    Route::audited(
        "POST stacks/*/rollback",
        Operator,
        |it| format!("rolled back the stack {}", it.name),
        |call, stack| Box::pin(roll_back(call, stack)),
    ),
];

#[derive(Debug)]
pub struct ReleasesFeature;

#[async_trait]
impl Feature for ReleasesFeature {
    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn register(&self, setup: &mut Setup) {
        setup.add_leader(Releases::new(setup.program.clone(), setup.program.clone()));
    }

    async fn admit_service(&self, call: &Call, change: &mut ServiceChange) -> Result<()> {
        deployer::check_repository(call, change)
    }
}

#[async_trait]
impl TaskOutput for Arc<dyn Program> {
    async fn last_lines(&self, task: &str) -> String {
        task_output::last_lines(&**self, task).await
    }
}

async fn deploy(mut call: Call, stack: &str) -> Result<Response> {
    let request = call.json().await?;
    call.audit(format!("deployed the stack {stack}"));
    require_support(&call, Capability::Releases)?;
    let (deployment, warnings) = admission::services(&call, ChangeKind::Release, request).await?;
    require_features(&call, &deployment)?;
    submit(&call, stack, Action::Deploy(deployment), warnings).await
}

async fn check(mut call: Call, stack: &str) -> Result<Response> {
    let mut request: ReleaseRequest = call.json().await?;
    require_support(&call, Capability::Releases)?;
    let objects = admission::new_objects(&mut request)?;
    let (deployment, warnings) = admission::services(&call, ChangeKind::Check, request).await?;
    require_features(&call, &deployment)?;
    submit(&call, stack, Action::Check(deployment, objects), warnings).await
}

/// Any manager may become the leader, and an older one would follow nothing, remove no preview, and trust a deployer.
pub fn require_automation(call: &Call) -> Result<()> {
    require_support(call, Capability::Automation).map_err(|error| match error.status {
        http::StatusCode::NOT_IMPLEMENTED => ApiError::invalid(error.message),
        _ => error,
    })
}

/// An older leader would deploy without the backup or the expiry. With status 501 the client would do so itself.
fn require_features(call: &Call, deployment: &Deployment) -> Result<()> {
    if deployment.options.expires_seconds.is_some() {
        require_automation(call)?;
    }
    let mut containers = deployment
        .services
        .iter()
        .filter_map(|(spec, _)| spec.0.container_spec());
    if containers.all(|container| data_plan::protected_sources(container).next().is_none()) {
        return Ok(());
    }
    require_support(call, Capability::Recovery).map_err(|error| ApiError::invalid(error.message))
}

async fn roll_back(mut call: Call, stack: &str) -> Result<Response> {
    let request: RollbackRequest = call.json_or_default().await?;
    if request.keep_secrets || request.notify {
        require_support(&call, Capability::Stacks)?;
    }
    if request.data {
        require_support(&call, Capability::Recovery)?;
    }
    let with = if request.data { " with its data" } else { "" };
    call.audit(format!("rolled back the stack {stack}{with}"));
    require_support(&call, Capability::Releases)?;
    submit(&call, stack, Action::RollBack(request), Vec::new()).await
}

async fn survey(mut call: Call, stack: &str) -> Result<Response> {
    let request = call.json().await?;
    require_support(&call, Capability::Stacks)?;
    if deployer::key_name(&call).is_some() {
        return call::ok(&deployer::survey(&call, stack, &request)?);
    }
    call::ok(&send::<Survey>(&call, stack, Action::Survey(request)).await?)
}

async fn record(mut call: Call, stack: &str) -> Result<Response> {
    let record = call.json().await?;
    call.audit(format!("deployed the stack {stack}"));
    require_support(&call, Capability::Stacks)?;
    submit(&call, stack, Action::Record(record), Vec::new()).await
}

/// Any manager may become the leader, and an older one would not continue a release.
fn require_support(call: &Call, capability: Capability) -> Result<()> {
    call.api.manager()?;
    let view = call.api.swarm.view()?;
    let mut older = view
        .nodes()
        .filter(|it| it.role() == NodeRole::Manager && it.lacks(capability));
    match older.find_map(|it| it.description.as_ref()) {
        Some(node) => Err(ApiError::not_implemented(format!(
            "the manager {} does not support {}",
            node.hostname,
            if capability == Capability::Releases {
                "releases of stacks"
            } else if capability == Capability::Recovery {
                "backups before releases"
            } else if capability == Capability::Automation {
                "stacks that follow Git or images, previews and deployers"
            } else {
                "records of stacks"
            }
        ))),
        None => Ok(()),
    }
}

async fn submit(
    call: &Call,
    stack: &str,
    action: Action,
    warnings: Vec<String>,
) -> Result<Response> {
    let number = send(call, stack, action).await?;
    call::ok(&Accepted { number, warnings })
}

async fn send<T: DeserializeOwned>(call: &Call, stack: &str, action: Action) -> Result<T> {
    let deployer = deployer::key_name(call);
    if deployer.is_some() {
        require_automation(call)?;
    }
    let text = serde_json::to_vec(&Submission {
        stack: stack.to_owned(),
        action,
        deployer,
    })
    .map_err(internal)?;
    let answer = call_leader(call.api.leader()?, text, |leader, text| async {
        ReleasesClient::new(leader).submit(text).await
    })
    .await;
    serde_json::from_slice(answer.map_err(explain)?.get_ref()).map_err(internal)
}

async fn list(call: &Call, stack: &str, number: Option<u64>) -> Result<Vec<Release>> {
    call.api.manager()?;
    let query = Query {
        stack: stack.to_owned(),
        number,
        after_lines: call.query.strict("after")?,
    };
    let text = serde_json::to_vec(&query).map_err(internal)?;
    let answer = call_leader(call.api.leader()?, text, |leader, text| async {
        ReleasesClient::new(leader).list(text).await
    })
    .await;
    serde_json::from_slice(answer.map_err(explain)?.get_ref()).map_err(internal)
}

async fn inspect(call: Call, path: &str) -> Result<Response> {
    let (stack, number) = split(path)?;
    let found = list(&call, stack, Some(number)).await?.pop();
    call::ok(&found.ok_or_else(|| no_release(path))?)
}

fn services(call: &Call, path: &str) -> Result<Response> {
    let ((stack, number), view) = (split(path)?, call.api.swarm.view()?);
    let all = Progress::of_stack(&view, stack).map_err(internal)?;
    let found = all
        .iter()
        .find(|it| it.release.number == number)
        .ok_or_else(|| no_release(path))?;
    let all = found.specs(&view).map_err(internal)?;
    call::ok(&Vec::from_iter(
        all.iter().map(|it| from_spec(&specs::normalized(it))),
    ))
}

/// The ids of the secrets and configs that rollbacks need. Clients leave them when they remove old versions.
fn kept_objects(call: &Call) -> Result<Response> {
    call::ok(&objects::kept(&call.api.swarm.view()?).map_err(internal)?)
}

fn inspect_stack(call: &Call, stack: &str) -> Result<Response> {
    let record = stacks::stored(&call.api.swarm.view()?, stack).map_err(internal)?;
    call::ok(&record.ok_or_else(|| no_record(stack))?)
}

/// The release that a rollback without a number would restore.
fn rollback_target(call: &Call, stack: &str) -> Result<Response> {
    let view = call.api.swarm.view()?;
    let releases = Progress::of_stack(&view, stack).map_err(internal)?;
    let target = history::last_good(&view, &releases).map_err(internal)?;
    call::ok(&serde_json::json!({"Release": target.map(|target| target.release.number)}))
}

fn source(call: &Call, stack: &str) -> Result<Response> {
    let source = Source::get(&call.api.swarm.view()?, &Source::name(stack)).map_err(internal)?;
    call::ok(&source.ok_or_else(|| no_record(stack))?.0)
}

fn no_record(stack: &str) -> ApiError {
    ApiError::not_found(format!("stack {stack} has no record: deploy it with skep"))
}

/// Reads `STACK/NUMBER`.
fn split(path: &str) -> Result<(&str, u64)> {
    let parts = path
        .rsplit_once('/')
        .and_then(|it| Some((it.0, it.1.parse().ok()?)));
    parts.ok_or_else(|| no_release(path))
}

fn no_release(path: &str) -> ApiError {
    ApiError::not_found(format!("no such release: {path}"))
}

fn internal(error: impl std::fmt::Display) -> ApiError {
    ApiError::internal(error.to_string())
}

/// The error of a call to the leader.
pub fn explain(status: Status) -> ApiError {
    let message = status.message().to_owned();
    match status.code() {
        Code::Unimplemented if message.is_empty() => {
            ApiError::not_implemented("the leader does not support releases of stacks")
        }
        Code::Aborted | Code::Cancelled | Code::DeadlineExceeded | Code::Unknown => {
            ApiError::unavailable(message)
        }
        _ => ApiError {
            message,
            ..status.into()
        },
    }
}
