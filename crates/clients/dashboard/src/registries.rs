//! Credentials for registries, which are secrets of the swarm with a label. Administrators enter them, and
//! the managers hand them to nodes with the pulls that need them.

use serde_json::Value;
use skep_client::{CliError, Client, filters, url};
use skep_objects::REGISTRY_LABEL as LABEL;

/// Whether a secret holds them.
pub(crate) fn is_credentials(secret: &Value) -> bool {
    secret.get("Spec").is_some_and(is_credentials_spec)
}

/// Whether a secret with this spec would. Keys are case-insensitive, as in the engine.
pub(crate) fn is_credentials_spec(spec: &Value) -> bool {
    let has_label = |labels: &Value| {
        let mut labels = labels.as_object().into_iter().flatten();
        labels.any(|(name, _)| name.starts_with(LABEL))
    };
    let mut fields = spec.as_object().into_iter().flatten();
    fields.any(|(key, value)| key.eq_ignore_ascii_case("labels") && has_label(value))
}

/// Whether deploying or removing a stack could change or remove credentials: they have its label, or are a version
/// of one of its `secrets`.
pub(crate) async fn belong_to_stack(
    client: &Client,
    stack: &str,
    secrets: &[Value],
) -> Result<bool, CliError> {
    let filter = filters(&[format!("label={LABEL}")])?;
    let all = client
        .get(&url("/secrets", &[("filters", &filter)]))
        .await?;
    Ok(all.as_array().into_iter().flatten().any(|credentials| {
        let spec = &credentials["Spec"];
        let names = [
            &spec["Name"],
            &spec["Labels"][skep_objects::VERSION_OF_LABEL],
        ];
        // Filters for the label of a stack ignore spaces at the end of its name.
        let owner = spec["Labels"]["com.docker.stack.namespace"].as_str();
        owner.is_some_and(|owner| owner.trim() == stack.trim())
            || secrets
                .iter()
                .any(|secret| names.contains(&&secret["Name"]))
    }))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn credentials_are_recognised_by_their_label() {
        let spec = json!({"Name": "x", "labels": {"skep.registry": "registry.example"}});
        assert!(is_credentials_spec(&spec) && is_credentials(&json!({ "Spec": spec })));
        assert!(!is_credentials_spec(
            &json!({"Name": "x", "Labels": {"a": "b"}})
        ));
        assert!(!is_credentials(&Value::Null));
    }
}
