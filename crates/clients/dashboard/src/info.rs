//! `GET /info` for users who are not administrators. The swarm's settings are part of it, and have credentials: the
//! address of the webhook, that of the DNS provider, options of log drivers and of external certificate authorities.

use serde_json::Value;

/// The settings that every role may see. One that is added later is hidden until it is listed.
const PUBLIC_SETTINGS: [&str; 6] = [
    "Name",
    "Orchestration",
    "Raft",
    "Dispatcher",
    "CAConfig",
    "EncryptionConfig",
];
const PUBLIC_CA_SETTINGS: [&str; 2] = ["NodeCertExpiry", "ForceRotate"];

pub(crate) fn remove_credentials(info: &mut Value) {
    let mut keep = |place: &str, public: &[&str]| {
        if let Some(Value::Object(fields)) = info.pointer_mut(place) {
            fields.retain(|name, _| public.contains(&name.as_str()));
        }
    };
    keep("/Swarm/Cluster/Spec", &PUBLIC_SETTINGS);
    keep("/Swarm/Cluster/Spec/CAConfig", &PUBLIC_CA_SETTINGS);
    if let Some(registries) = info.get_mut("RegistryConfig") {
        remove_user_info(registries);
    }
}

/// Addresses of registry mirrors can have a user and a password.
fn remove_user_info(value: &mut Value) {
    match value {
        Value::String(address) => {
            if let Some((scheme, rest)) = address.split_once("://")
                && let Some((_, host)) = rest.rsplit_once('@')
            {
                *address = format!("{scheme}://{host}");
            }
        }
        Value::Array(items) => items.iter_mut().for_each(remove_user_info),
        Value::Object(fields) => fields.values_mut().for_each(remove_user_info),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_public_settings_stay() {
        let info = |spec: Value, mirror: &str| json!({"Swarm": {"Cluster": {"ID": "c", "Spec": spec}}, "RegistryConfig": {"Mirrors": [mirror]}});
        let spec = json!({
            "Name": "default",
            "Labels": {"skep.webhook": "https://chat.example/hush"},
            "TaskDefaults": {"LogDriver": {"Options": {"splunk-token": "hush"}}},
            "CAConfig": {"NodeCertExpiry": 1, "ExternalCAs": [{"URL": "https://a:hush@ca.example"}]},
        });
        let mut shown = info(spec, "https://a:hush@mirror.example/");
        remove_credentials(&mut shown);
        let public = json!({"Name": "default", "CAConfig": {"NodeCertExpiry": 1}});
        assert_eq!(shown, info(public, "https://mirror.example/"));
    }
}
