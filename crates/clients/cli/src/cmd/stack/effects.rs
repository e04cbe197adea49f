//! Asks the manager which tasks a deployment would restart, and which data it would move.

use serde_json::{Value, json};
use skep_objects::local_data::MountPlace;

use super::files::{self, ObjectVersions};
use super::plan::Change;
use super::services::{keep_image, put_image};
use crate::cmd::typed::decode;
use crate::cmd::versions::Version;
use crate::compose::IMAGE_LABEL;
use crate::context::Context;
use crate::error::CliError;

const MAX_NAMED_TASKS: usize = 5;

/// The response of `POST /services/plan`.
#[derive(Default, serde::Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ServicePlan {
    restarts: Vec<String>,
    mounts: Vec<MountPlace>,
    data: Vec<String>,
}

/// Adds the answer to the change of this service.
pub(super) async fn add(
    context: &Context,
    changes: &mut [Change],
    mut spec: Value,
    deployed: &[Value],
) -> Result<(), CliError> {
    let [secrets, configs] = ["secret", "config"].map(|kind| new_versions(changes, kind));
    let Some(change) = changes
        .iter_mut()
        .find(|it| it.kind == "service" && spec["Name"] == it.name)
    else {
        return Ok(());
    };
    files::fill_ids(context, &mut spec, &secrets, &configs).await?;
    if let Some(service) = deployed.iter().find(|it| it["Spec"]["Name"] == change.name) {
        spec["TaskTemplate"]["ForceUpdate"] =
            service["Spec"]["TaskTemplate"]["ForceUpdate"].clone();
        if let Some(image) = &change.new_image {
            put_image(&mut spec, image);
        } else if service["Spec"]["Labels"][IMAGE_LABEL] == spec["Labels"][IMAGE_LABEL] {
            keep_image(&mut spec, service);
        }
    }
    let plan = match context.client.post("/services/plan", &spec).await {
        // dockerd and earlier releases have no such route. Their dashboards refuse what they do not know.
        Err(error) if matches!(error.status, Some(403..=405 | 501)) => return Ok(()),
        plan => plan?,
    };
    let ServicePlan {
        restarts,
        mounts,
        data,
    } = decode(plan)?;
    if !restarts.is_empty() {
        change.verb = "update";
        change.effects.push(match restarts.len() {
            ..=MAX_NAMED_TASKS => format!("restarts {}", restarts.join(", ")),
            count => format!("restarts {count} tasks"),
        });
    }
    if matches!(change.verb, "create" | "update") {
        let kinds = mounts
            .iter()
            .map(|place| format!("{} is {}", place.target, place.describe()));
        change.effects.extend(kinds);
    }
    change.effects.extend(data);
    Ok(())
}

/// Placeholders for the secrets or configs that the deployment would create.
fn new_versions(changes: &[Change], kind: &str) -> ObjectVersions {
    let new = changes
        .iter()
        .filter(|it| it.kind == kind && matches!(it.verb, "create" | "update"));
    new.map(|it| {
        let object = json!({"ID": "new", "Spec": {"Name": it.name}});
        (it.name.clone(), Version { number: 1, object })
    })
    .collect()
}
