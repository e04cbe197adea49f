//! `/services/{id}/run` and `/runs`: one-off tasks, and the history of schedules and hooks.

use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::json;
use skep_api::{ApiError, Call, Response, Result, ask, call, lookup, secret_variables};
use skep_objects::swarmkit::{ContainerSpec, CreateServiceRequest};
use skep_store::StoreObject as _;

use super::attached;
use super::checks::require_support;
use crate::one_off::{self, Purpose};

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
    call.audit(format!(
        "ran a one-off task of the service {}",
        service.name()
    ));
    require_support(&call.api, "one-off tasks")?;
    let grace = attached::grace_period(&call)?;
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
    attached::response(&call, job.id, grace, line)
}

pub async fn runs(call: Call, id: &str) -> Result<Response> {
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
    let runs = crate::status::runs(&call.api.swarm.view()?, &service);
    call::ok(&runs.map_err(|error| ApiError::internal(error.to_string()))?)
}

fn volume_warnings(volumes: &[String]) -> Vec<String> {
    let warning = |name| {
        format!(
            "volume {name} is not mounted in a one-off task, because it is a replicated or cluster volume"
        )
    };
    volumes.iter().map(warning).collect()
}
