//! Checks for managers that would silently ignore a feature: dockerd, and releases from before it.

use serde_json::Value;
use skep_client::{filters, url};
use skep_objects::api::node::Node;
use skep_objects::capabilities::Capability;
use skep_objects::{PRE_DEPLOY_LABEL, SCHEDULE_LABEL, secret_variables};

use super::typed::get;
use crate::context::Context;
use crate::error::{CliError, ErrorCause, cause_of};

pub(super) async fn require(context: &Context, feature: &str) -> Result<(), CliError> {
    let filter = filters(&["role=manager".to_owned()])?;
    let managers: Vec<Node> = get(&context.client, &url("/nodes", &[("filters", &filter)])).await?;
    match older_manager(&managers) {
        Some(name) => Err(CliError::new(format!(
            "the manager {name} does not support {feature}: upgrade it first"
        ))),
        None => Ok(()),
    }
}

/// Rewords the error of a daemon that lacks a route.
pub(super) fn explain_missing_route(feature: &str) -> impl Fn(CliError) -> CliError {
    move |error| match cause_of(&error) {
        ErrorCause::NoRoute => CliError::new(format!(
            "this manager does not support {feature}: upgrade it first"
        )),
        _ => error,
    }
}

pub(super) fn older_manager(managers: &[Node]) -> Option<&str> {
    let older = managers
        .iter()
        .find(|it| it.lacks(Capability::Operations))?;
    Some(&older.description.hostname)
}

/// Makes no request for a spec without hook, schedule and secret variables.
pub(super) async fn check_service(context: &Context, spec: &Value) -> Result<(), CliError> {
    for (label, feature) in [
        (PRE_DEPLOY_LABEL, "a pre-deploy hook"),
        (SCHEDULE_LABEL, "a schedule"),
    ] {
        if spec["Labels"][label]
            .as_str()
            .is_some_and(|it| !it.is_empty())
        {
            return require(context, feature).await;
        }
    }
    let env = spec["TaskTemplate"]["ContainerSpec"]["Env"].as_array();
    let variable = env
        .into_iter()
        .flatten()
        .find_map(|it| secret_variables::split(it.as_str()?));
    // Only a warning, because the value may be meant as text.
    if let Some((name, _)) = variable
        && let Err(error) = require(context, "secret variables").await
    {
        context.warn(&format!("WARNING: variable {name}: {error}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_described_manager_without_the_label_is_older() {
        let new = json!({"Description": {"Hostname": "a", "Engine": {"Labels": {"skep.operations": "true"}}}});
        let old = json!({"Description": {"Hostname": "b", "Engine": {}}});
        let nodes: Vec<Node> = crate::cmd::typed::decode(json!([new, {}, old])).unwrap();
        assert_eq!(older_manager(&nodes[..2]), None);
        assert_eq!(older_manager(&nodes), Some("b"));
    }
}
