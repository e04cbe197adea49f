//! Asks a manager for the labels that keep the services of a Compose file with their data, and sets them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use skep_client::escape;
use skep_objects::LOST_AFTER_LABEL;
use skep_objects::api::volume::Volume;
use skep_objects::labels::data::NEVER;
use skep_objects::local_data::project::{Project, ProjectLabels};
use skep_objects::local_data::storage::Storage;

use crate::cmd::objects::text;
use crate::compose::Stack;
use crate::context::Context;
use crate::error::CliError;

/// Sets the labels, and returns warnings. `running` has the stack's current services.
pub(super) async fn add(
    context: &Context,
    stack: &mut Stack,
    running: &[Value],
) -> Result<Vec<String>, CliError> {
    if stack.services.iter().flat_map(mounts).next().is_none() {
        return Ok(Vec::new());
    }
    let project = project_of(stack, running)?;
    let body = serde_json::to_value(&project).map_err(failure)?;
    let answer = match context.client.post("/services/data-labels", &body).await {
        Ok(answer) => serde_json::from_value(answer).map_err(failure)?,
        // dockerd and earlier releases lack the route.
        Err(error) if matches!(error.status, Some(403..=405 | 501)) => {
            derive_here(context, stack, &project).await?
        }
        Err(error) => return Err(error),
    };
    Ok(apply(stack, answer))
}

fn project_of(stack: &Stack, running: &[Value]) -> Result<Project, CliError> {
    let services = Value::from(stack.services.clone());
    let without_never = running
        .iter()
        .filter(|service| service["Spec"]["Labels"][LOST_AFTER_LABEL] != NEVER);
    Ok(Project {
        services: serde_json::from_value(services).map_err(failure)?,
        paths: stack.project_paths.iter().cloned().collect(),
        cluster_volumes: stack
            .volumes
            .iter()
            .map(|volume| text(volume, "/Name").to_owned())
            .collect(),
        running_without_never: without_never
            .map(|service| text(service, "/Spec/Name").to_owned())
            .collect(),
    })
}

/// Applies the managers' rules, with what the connected node knows about the project's external volumes.
async fn derive_here(
    context: &Context,
    stack: &Stack,
    project: &Project,
) -> Result<ProjectLabels, CliError> {
    let all = stack.services.iter().flat_map(mounts);
    // Only the stack's own volumes have labels.
    let external =
        all.filter(|mount| mount["Type"] == "volume" && mount["VolumeOptions"]["Labels"].is_null());
    let mut known = BTreeMap::new();
    for name in BTreeSet::from_iter(external.filter_map(|mount| mount["Source"].as_str())) {
        let volume: Volume = match context
            .client
            .get(&format!("/volumes/{}", escape(name)))
            .await
        {
            Ok(volume) => serde_json::from_value(volume).map_err(failure)?,
            Err(error) if error.is_not_found() => continue,
            Err(error) => return Err(error),
        };
        let storage = if volume.scope == "global" {
            Storage::Replicated
        } else {
            Storage::of_driver(&volume.driver, &volume.options.unwrap_or_default())
        };
        known.insert(name, storage);
    }
    let storage_of = |name: &str| known.get(name).copied().unwrap_or(Storage::Volume);
    project.labels(&storage_of).map_err(failure)
}

fn apply(stack: &mut Stack, answer: ProjectLabels) -> Vec<String> {
    for (spec, labels) in stack.services.iter_mut().zip(answer.labels) {
        for (name, value) in labels {
            spec["Labels"][name] = value.into();
        }
    }
    answer.warnings
}

fn failure(error: impl ToString) -> CliError {
    CliError::new(error.to_string())
}

pub(super) fn mounts(spec: &Value) -> std::slice::Iter<'_, Value> {
    items(spec, "/TaskTemplate/ContainerSpec/Mounts")
}

pub(super) fn items<'a>(spec: &'a Value, pointer: &str) -> std::slice::Iter<'a, Value> {
    let list = spec.pointer(pointer).and_then(Value::as_array);
    list.map(|it| it.iter()).unwrap_or_default()
}

#[cfg(test)]
mod tests;
