//! Recognises a Compose project after Docker's `stack deploy` has removed skep's labels from its services.

use serde_json::Value;
use skep_client::escape;
use skep_objects::release::{Release, State};
use skep_objects::{COMPOSE_LABEL, DIALECT_LABEL, LOST_AFTER_LABEL};

use super::running_dialect::COMPOSE;
use crate::cmd::typed::get;
use crate::context::Context;
use crate::error::CliError;

/// The description of a release that is made from a stack file.
pub(super) const DEPLOYMENT: &str = "deploy";

/// The running services, with the labels that they had in the stack's last release.
pub(super) async fn restore(
    context: &Context,
    stack: &str,
    running: &[Value],
) -> Result<Vec<Value>, CliError> {
    let mut running = running.to_vec();
    let is_labelled = |it: &Value| it["Spec"]["Labels"][DIALECT_LABEL].is_string();
    if running.iter().all(is_labelled) || !crate::program::is_skep() {
        return Ok(running);
    }
    for released in last_release(context, stack).await? {
        let is_same = |it: &&mut Value| it["Spec"]["Name"] == released["Name"] && !is_labelled(it);
        let Some(service) = running.iter_mut().find(is_same) else {
            continue;
        };
        for label in [COMPOSE_LABEL, LOST_AFTER_LABEL, DIALECT_LABEL] {
            let (value, labels) = (&released["Labels"][label], &mut service["Spec"]["Labels"]);
            // Docker has read the file by its own rules, so the running values decide on the dialect.
            if value.is_string() && value != COMPOSE && labels[label].is_null() {
                labels[label] = value.clone();
            }
        }
    }
    Ok(running)
}

/// The specs of its services. Empty if the stack has no release, or the manager knows none.
async fn last_release(context: &Context, stack: &str) -> Result<Vec<Value>, CliError> {
    let path = format!("/stacks/{}/releases", escape(stack));
    let releases: Vec<Release> = match get(&context.client, &path).await {
        Err(error) if error.is_not_found() => return Ok(Vec::new()),
        other => other?,
    };
    let Some(newest) = releases.first() else {
        return Ok(Vec::new());
    };
    let path_of = |it: &Release| format!("{path}/{}/services", it.number);
    let specs: Vec<Value> = get(&context.client, &path_of(newest)).await?;
    // A rollback or a secret rotation may have only the specs of Docker's deployment.
    if newest.description != DEPLOYMENT
        && specs.iter().all(|it| it["Labels"][DIALECT_LABEL].is_null())
        && let Some(deployed) = releases
            .iter()
            .find(|it| it.description == DEPLOYMENT && it.state == State::Succeeded)
    {
        return get(&context.client, &path_of(deployed)).await;
    }
    Ok(specs)
}
