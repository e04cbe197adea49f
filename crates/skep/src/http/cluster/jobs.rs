//! `/services/{id}/run` and `/runs`: one-off tasks, and the history of schedules and hooks.

use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::json;
use skep_jobs::one_off::{self, Purpose};
use skep_objects::capabilities::Capability;
use skep_objects::swarmkit::{ContainerSpec, CreateServiceRequest, NodeRole, ServiceSpec};
use skep_objects::{PRE_DEPLOY_LABEL, SCHEDULE_LABEL};
use skep_store::StoreObject as _;

use super::{ask, attached_jobs, lookup, secret_variables};
use crate::http::audit;
use crate::http::call::{self, Call, Response};
use crate::http::error::{ApiError, Result};

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
const CATCH_UP_PAUSE: Duration = Duration::from_millis(20);

/// What differs from the service's own tasks.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct RunRequest {
    cmd: Vec<String>,
    entrypoint: Option<Vec<String>>,
    env: Vec<String>,
    user: Option<String>,
    working_dir: Option<String>,
    node: Option<String>,
    tty: bool,
    console_size: [u16; 2],
    open_stdin: bool,
}

impl RunRequest {
    fn apply(self, container: &mut ContainerSpec) {
        if !self.cmd.is_empty() || self.entrypoint.is_some() {
            container.args = self.cmd;
        }
        match self.entrypoint {
            Some(words) if words.is_empty() => {
                container.command = std::mem::take(&mut container.args)
            }
            Some(words) => container.command = words,
            None => {}
        }
        container.env.extend(self.env);
        container.user = self.user.unwrap_or(container.user.clone());
        container.dir = self.working_dir.unwrap_or(container.dir.clone());
        (container.tty, container.open_stdin) = (self.tty, self.open_stdin);
    }
}

/// Answers with one line, and keeps the response open: the job exists until the client closes it.
pub async fn run(mut call: Call, id: &str) -> Result<Response> {
    let (request, manager): (RunRequest, _) = (call.json().await?, call.api.manager()?);
    let service = lookup::service(&manager, id).await?;
    audit::describe(
        &call.request,
        format!("ran a one-off task of the service {}", service.name()),
    );
    require_support(&call, "one-off tasks")?;
    let grace = attached_jobs::grace_period(&call)?;
    if request.cmd.is_empty() && request.entrypoint.as_ref().is_some_and(Vec::is_empty) {
        return Err(ApiError::invalid("no command specified"));
    }
    let mut wanted = service.spec.clone().unwrap_or_default();
    let (node, purpose) = (request.node.clone(), Purpose::Run(request.console_size));
    let container = wanted.task.as_mut().and_then(|it| it.container_spec_mut());
    request
        .apply(container.ok_or_else(|| ApiError::invalid("service does not use container tasks"))?);
    secret_variables::resolve(&manager, &mut wanted, service.spec.as_ref()).await?;
    let node = match node {
        Some(name) => Some(lookup::node(&manager, &name).await?.id),
        None => None,
    };
    let (spec, left_out) =
        one_off::spec(&call.api.swarm.view()?, &service.id, &wanted, purpose, node);
    let job = ask!(
        manager,
        create_service,
        CreateServiceRequest { spec: Some(spec) }
    )?
    .service
    .unwrap_or_default();
    let line = json!({"ID": job.id, "Name": job.name(), "Warnings": volume_warnings(&left_out)});
    Ok(attached_jobs::response(&call, job.id, grace, line))
}

pub async fn runs(call: &Call, id: &str) -> Result<Response> {
    let service = lookup::service(&call.api.manager()?, id).await?;
    // A follower may not yet have the change that its client has just made.
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    while call
        .api
        .swarm
        .view()?
        .service(&service.id)
        .is_none_or(|it| it.version() < service.version())
    {
        if Instant::now() > deadline {
            return Err(ApiError::unavailable("this manager is behind the leader"));
        }
        tokio::time::sleep(CATCH_UP_PAUSE).await;
    }
    let runs = skep_jobs::runs(&call.api.swarm.view()?, &service);
    call::ok(&runs.map_err(|error| ApiError::internal(error.to_string()))?)
}

/// Checks and audits a spec with a hook, a schedule or secret variables. Returns warnings.
pub fn check_service(call: &Call, spec: &ServiceSpec) -> Result<Vec<String>> {
    let (Some(annotations), Some(container)) = (
        &spec.annotations,
        spec.task.as_ref().and_then(|it| it.container_spec()),
    ) else {
        return Ok(Vec::new());
    };
    let has = |label: &str| {
        annotations
            .labels
            .get(label)
            .is_some_and(|it| !it.is_empty())
    };
    let has_variables = container
        .secrets
        .iter()
        .any(|it| skep_objects::secret_variables::name_of(it).is_some());
    let features = [
        (has(PRE_DEPLOY_LABEL), "a pre-deploy hook"),
        (has(SCHEDULE_LABEL), "a schedule"),
        (has_variables, "secret variables"),
    ];
    let used: Vec<&str> = features
        .into_iter()
        .filter_map(|(is_used, name)| is_used.then_some(name))
        .collect();
    if !used.is_empty() {
        let used = used.join(" and ");
        audit::describe(
            &call.request,
            format!("deployed the service {} with {used}", annotations.name),
        );
        require_support(call, &used)?;
    }
    if !has(PRE_DEPLOY_LABEL) {
        return Ok(Vec::new());
    }
    let (_, left_out) = one_off::spec(&call.api.swarm.view()?, "", spec, Purpose::Hook, None);
    let warning = |name| {
        format!(
            "the pre-deploy hook cannot mount the volume {name}, so updates that run it are refused"
        )
    };
    Ok(left_out.iter().map(warning).collect())
}

fn volume_warnings(volumes: &[String]) -> Vec<String> {
    let warning = |name| {
        format!(
            "volume {name} is not mounted in a one-off task, because it is a replicated or cluster volume"
        )
    };
    volumes.iter().map(warning).collect()
}

/// Any manager may become the leader, and an older one would ignore the feature.
pub(super) fn require_support(call: &Call, feature: &str) -> Result<()> {
    let view = call.api.swarm.view()?;
    let mut older = view
        .nodes()
        .filter(|it| it.role() == NodeRole::Manager && !it.supports(Capability::Operations));
    match older.find_map(|it| it.description.as_ref()) {
        Some(node) => Err(ApiError::invalid(format!(
            "the manager {} does not support {feature}: upgrade it first",
            node.hostname
        ))),
        None => Ok(()),
    }
}
