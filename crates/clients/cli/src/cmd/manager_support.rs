//! Checks for managers that would silently ignore a feature, because they run dockerd.

use serde_json::Value;
use skep_client::{filters, url};
use skep_objects::api::node::Node;
use skep_objects::capabilities::unsupported_by_dockerd;
use skep_objects::{PRE_DEPLOY_LABEL, SCHEDULE_LABEL, secret_variables};

use super::typed::get;
use crate::context::Context;
use crate::error::{CliError, ErrorCause, cause_of};

pub(super) async fn require(context: &Context, feature: &str) -> Result<(), CliError> {
    let filter = filters(&["role=manager".to_owned()])?;
    let managers: Vec<Node> = get(&context.client, &url("/nodes", &[("filters", &filter)])).await?;
    match dockerd_among(&managers) {
        Some(name) => Err(CliError::new(unsupported_by_dockerd(
            &format!("the manager {name}"),
            feature,
        ))),
        None => Ok(()),
    }
}

/// Rewords the error of a daemon that lacks a route.
pub(super) fn explain_missing_route(feature: &str) -> impl Fn(CliError) -> CliError {
    move |error| match cause_of(&error) {
        ErrorCause::NoRoute => CliError::new(unsupported_by_dockerd("this manager", feature)),
        _ => error,
    }
}

fn dockerd_among(managers: &[Node]) -> Option<&str> {
    let dockerd = managers.iter().find(|manager| manager.runs_dockerd())?;
    Some(&dockerd.description.hostname)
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
    fn only_a_described_manager_without_capabilities_runs_dockerd() {
        let skep = json!({"Description": {"Hostname": "a", "Engine": {"Labels": {"skep.capabilities": "encryption"}}}});
        let dockerd = json!({"Description": {"Hostname": "b", "Engine": {}}});
        let nodes: Vec<Node> = crate::cmd::typed::decode(json!([skep, {}, dockerd])).unwrap();
        assert_eq!(dockerd_among(&nodes[..2]), None);
        assert_eq!(dockerd_among(&nodes), Some("b"));
    }
}
