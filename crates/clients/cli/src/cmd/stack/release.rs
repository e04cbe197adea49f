//! Has the leader check a stack file, and deploy it as a release.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::try_join_all;
use serde_json::Value;
use skep_objects::api::task::Task;
use skep_objects::release::{Accepted, Dependencies, Options, ReleaseRequest, ServiceRequest};
use skep_objects::swarmkit::TaskState;

use super::services::{Deployment, find, keep_image};
use super::{of_stack, remove};
use crate::cmd::objects::text;
use crate::cmd::releases::{Releases, in_time, is_unsupported};
use crate::cmd::typed::decode;
use crate::compose::{IMAGE_LABEL, Stack};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;

/// `--wait-timeout`, if it is given.
pub(super) fn timeout_seconds(matches: &Matches) -> Option<u32> {
    let nanos = matches
        .duration("wait-timeout")
        .filter(|it| matches.given("wait-timeout") && *it > 0)?;
    Some(
        nanos
            .unsigned_abs()
            .div_ceil(1_000_000_000)
            .try_into()
            .unwrap_or(u32::MAX),
    )
}

/// Fails if the leader would refuse any part. Returns false if the services have to be updated one by one.
pub(super) async fn check(
    context: &Context,
    name: &str,
    stack: &Stack,
    running: &[Value],
    options: &Options,
) -> Result<bool, CliError> {
    let services = stack.services.iter().map(|wanted| {
        let mut spec = wanted.clone();
        if let Some(service) = find(running, wanted)
            .filter(|it| it["Spec"]["Labels"][IMAGE_LABEL] == wanted["Labels"][IMAGE_LABEL])
        {
            keep_image(&mut spec, service);
        }
        ServiceRequest {
            spec,
            headers: BTreeMap::new(),
            depends_on: Some(dependencies(stack, wanted)),
        }
    });
    let request = ReleaseRequest {
        options: options.clone(),
        services: services.collect(),
        networks: stack.networks.clone(),
        secrets: stack.secrets.clone(),
        configs: stack.configs.clone(),
    };
    let releases = Releases {
        context,
        stack: name,
        quiet: true,
        detaches: true,
    };
    match releases.post("check", &request).await {
        Ok(_) => Ok(true),
        Err(error) if !is_unsupported(&error) => Err(CliError::new(error.reason())),
        Err(error) if options.atomic => Err(CliError::new(format!(
            "--atomic needs releases of stacks: {}",
            error.reason()
        ))),
        Err(error) => {
            if error.status == Some(501) {
                context.warn(&format!(
                    "WARNING: the services are updated one by one, because {}",
                    error.reason()
                ));
            }
            Ok(false)
        }
    }
}

pub(super) async fn submit(
    releases: Releases<'_>,
    deployment: &Deployment<'_>,
    stack: &Stack,
    running: &[Value],
    options: &Options,
) -> Result<(), CliError> {
    let prepared = try_join_all(
        stack
            .services
            .iter()
            .map(|it| deployment.prepare(it.clone(), find(running, it))),
    )
    .await?;
    let (mut request, mut warnings) = (ReleaseRequest::default(), Vec::new());
    request.options = options.clone();
    for service in prepared {
        warnings.extend(service.warning);
        request.services.push(ServiceRequest {
            depends_on: Some(dependencies(stack, &service.spec)),
            spec: service.spec,
            headers: service.headers,
        });
    }
    let mut accepted = releases.post("releases", &request).await?;
    accepted.warnings.splice(..0, warnings);
    follow(releases, accepted).await
}

/// Also prints the [`task_warnings`].
pub(super) async fn follow(releases: Releases<'_>, accepted: Accepted) -> Result<(), CliError> {
    let result = releases.follow(accepted).await;
    // The result stands, even if no manager answers now.
    let warnings = task_warnings(releases).await.unwrap_or_default();
    for warning in &warnings {
        releases.context.warn(&format!("WARNING: {warning}"));
    }
    result
}

/// What is wrong with tasks that run, such as a start without their data.
async fn task_warnings(releases: Releases<'_>) -> Result<BTreeSet<String>, CliError> {
    let filter = of_stack(releases.stack);
    let tasks = in_time(remove::list(releases.context, "/tasks", &filter)).await?;
    Ok(decode::<Vec<Task>>(tasks.into())?
        .into_iter()
        .filter(|it| it.state() == Some(TaskState::Running) && !it.status.err.is_empty())
        .map(|it| it.status.err)
        .collect())
}

fn dependencies(stack: &Stack, spec: &Value) -> Dependencies {
    stack
        .waits
        .get(text(spec, "/Name"))
        .into_iter()
        .flatten()
        .cloned()
        .collect()
}
