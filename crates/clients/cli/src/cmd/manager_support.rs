//! Checks for managers that would silently ignore a feature: dockerd, and releases from before it.

use serde_json::Value;
use skep_client::{filters, url};
use skep_objects::{OPERATIONS_LABEL, PRE_DEPLOY_LABEL, SCHEDULE_LABEL, secret_variables};

use super::objects::text;
use crate::context::Context;
use crate::error::CliError;

pub(super) async fn require(context: &Context, feature: &str) -> Result<(), CliError> {
    let filter = filters(&["role=manager".to_owned()])?;
    let managers = context
        .client
        .get(&url("/nodes", &[("filters", &filter)]))
        .await?;
    match older_manager(&managers) {
        Some(name) => Err(CliError::new(format!(
            "the manager {name} does not support {feature}: upgrade it first"
        ))),
        None => Ok(()),
    }
}

pub(super) fn older_manager(managers: &Value) -> Option<&str> {
    let all = managers.as_array()?.iter();
    let older = all.filter(|it| it["Description"]["Engine"]["Labels"][OPERATIONS_LABEL].is_null());
    // A node that has just joined has no description.
    older
        .map(|it| text(it, "/Description/Hostname"))
        .find(|it| !it.is_empty())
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
        let new = json!({"Description": {"Hostname": "a", "Engine": {"Labels": {OPERATIONS_LABEL: "true"}}}});
        let old = json!({"Description": {"Hostname": "b", "Engine": {}}});
        assert_eq!(older_manager(&json!([new, {}])), None);
        assert_eq!(older_manager(&json!([new, {}, old])), Some("b"));
    }
}
