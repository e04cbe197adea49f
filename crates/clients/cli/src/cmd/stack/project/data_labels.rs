//! Asks a manager for the labels that keep the services of a Compose file with their data, and sets them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use skep_client::escape;
use skep_objects::api::service::ServiceSpec;
use skep_objects::api::volume::Volume;
use skep_objects::labels::data::NEVER;
use skep_objects::local_data::GROUP_PREFIX;
use skep_objects::local_data::project::{Project, ProjectLabels};
use skep_objects::local_data::storage::Storage;
use skep_objects::{DATA_LABEL, LOST_AFTER_LABEL};

use super::draft::Draft;
use super::specs::{Spec as _, current};
use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::CliError;

/// `volumes` has the bodies of the stack's cluster volumes. Only managers that keep records know groups without data.
pub(super) async fn add(
    context: &Context,
    draft: &mut Draft,
    volumes: &[Value],
    has_record: bool,
) -> Result<(), CliError> {
    if !has_record && draft.specs.iter().all(|spec| spec.mounts().is_empty()) {
        return Ok(());
    }
    let mut project = project_of(draft, volumes);
    project.may_share_loopback.retain(|_| has_record);
    let body = serde_json::to_value(&project).map_err(failure)?;
    let answer = match context.client.post("/services/data-labels", &body).await {
        Ok(answer) => serde_json::from_value(answer).map_err(failure)?,
        // dockerd and earlier releases lack the route.
        Err(error) if matches!(error.status, Some(403..=405 | 501)) => {
            derive_here(context, &project).await?
        }
        Err(error) => return Err(failure(error.reason())),
    };
    apply(draft, answer);
    Ok(())
}

pub(super) fn project_of(draft: &Draft, volumes: &[Value]) -> Project {
    let without_never = draft
        .running
        .iter()
        .filter(|spec| spec.label(LOST_AFTER_LABEL) != Some(NEVER));
    // Services that run outside a group may be on different nodes, each with its data.
    let is_new_or_in_group = |spec: &&ServiceSpec| {
        let old = current(&draft.running, &spec.name);
        old.is_none_or(|old| {
            old.label(DATA_LABEL)
                .is_some_and(|sources| sources.contains(GROUP_PREFIX))
        })
    };
    let may_share = draft.specs.iter().filter(is_new_or_in_group);
    Project {
        services: draft.specs.clone(),
        paths: draft.paths.clone(),
        cluster_volumes: volumes
            .iter()
            .map(|volume| text(volume, "/Name").to_owned())
            .collect(),
        running_without_never: without_never.map(|spec| spec.name.clone()).collect(),
        may_share_loopback: may_share.map(|spec| spec.name.clone()).collect(),
    }
}

/// Applies the managers' rules, with what the connected node knows about the project's external volumes.
async fn derive_here(context: &Context, project: &Project) -> Result<ProjectLabels, CliError> {
    let all = project.services.iter().flat_map(|spec| spec.mounts());
    // Only the stack's own volumes have labels.
    let external = all.filter(|mount| {
        let options = mount.volume_options.as_ref();
        mount.kind == "volume" && options.is_none_or(|options| options.labels.is_none())
    });
    let names = external
        .map(|mount| mount.source.as_str())
        .filter(|name| !name.is_empty());
    let mut known = BTreeMap::new();
    for name in BTreeSet::from_iter(names) {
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

pub(super) fn apply(draft: &mut Draft, answer: ProjectLabels) {
    for (spec, labels) in draft.specs.iter_mut().zip(answer.labels) {
        spec.labels.get_or_insert_default().extend(labels);
    }
    draft.warnings.extend(answer.warnings);
}

fn failure(error: impl ToString) -> CliError {
    CliError::new(error.to_string())
}
