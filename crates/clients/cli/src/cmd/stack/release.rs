//! Has the leader check a stack file, and deploy it as a release.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::try_join_all;
use serde_json::Value;
use skep_objects::api::task::Task;
use skep_objects::go_duration::parse_with_days;
use skep_objects::release::{
    Accepted, Dependencies, Options, ReleaseRequest, ServiceRequest, StackRequest,
};
use skep_objects::swarmkit::TaskState;

use super::project::Prepared;
use super::services::{Deployment, find, keep_image};
use super::{of_stack, remove};
use crate::cmd::objects::text;
use crate::cmd::releases::{Releases, in_time, is_unsupported, refuse_without_backup};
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

/// `--expires`, if it is given.
pub(super) fn expires_seconds(matches: &Matches) -> Result<Option<u32>, CliError> {
    let parse = |text: &str| {
        let seconds =
            parse_with_days(text).and_then(|lifetime| u32::try_from(lifetime.as_secs()).ok());
        seconds.filter(|seconds| *seconds > 0).ok_or_else(|| {
            CliError::bad_flag(text, "--expires", "must be a duration such as 7d or 12h")
        })
    };
    matches
        .given("expires")
        .then(|| parse(matches.text("expires")))
        .transpose()
}

/// Fails if the leader would refuse any part. Returns false if the services have to be updated one by one.
pub(super) async fn check(
    context: &Context,
    name: &str,
    stack: &Stack,
    running: &[Value],
    options: &Options,
    project: &Prepared,
) -> Result<bool, CliError> {
    let flags = [
        ("--expires", options.expires_seconds.is_some()),
        ("--queue", options.queue),
        ("--notify", options.notify),
        ("--message", !options.origin.message.is_empty()),
    ];
    let new_flag = flags
        .into_iter()
        .find_map(|(flag, is_given)| is_given.then_some(flag));
    if let Some(flag) = new_flag.filter(|_| project.record.is_none()) {
        return Err(CliError::new(format!(
            "{flag} needs skep on all managers, not dockerd"
        )));
    }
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
        stack: project.record.clone().map(|record| StackRequest {
            record,
            ..StackRequest::default()
        }),
    };
    let needs_release = options.atomic.then_some("--atomic").or(new_flag);
    match Releases::quiet(context, name)
        .post::<Accepted>("check", &request)
        .await
    {
        Ok(_) => Ok(true),
        Err(error) if !is_unsupported(&error) => Err(crate::cmd::releases::without_prefix(error)),
        Err(error) => {
            if let Some(flag) = needs_release {
                return Err(CliError::new(format!(
                    "{flag} needs releases of stacks: {}",
                    error.reason()
                )));
            }
            let updated = stack.services.iter();
            refuse_without_backup(
                updated.filter(|wanted| find(running, wanted).is_some()),
                &error,
            )?;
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

/// Also returns warnings.
pub(super) async fn request(
    deployment: &Deployment<'_>,
    stack: &Stack,
    running: &[Value],
    options: &Options,
) -> Result<(ReleaseRequest, Vec<String>), CliError> {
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
    Ok((request, warnings))
}

/// With `--queue`, another release may have begun while this one was prepared.
pub(super) async fn submit(
    releases: Releases<'_>,
    request: &ReleaseRequest,
) -> Result<Accepted, CliError> {
    if !request.options.queue {
        return releases.post("releases", request).await;
    }
    let mut newest = releases.await_turn().await?;
    loop {
        match releases.post("releases", request).await {
            Err(error) if error.status == Some(409) => {
                let before = std::mem::replace(&mut newest, releases.await_turn().await?);
                if newest == before {
                    return Err(error);
                }
            }
            submitted => return submitted,
        }
    }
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
