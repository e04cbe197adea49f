//! The plugin that a service's tasks install instead of running containers. Docker has one type for the API
//! and for managers, which keep it as the payload of a generic task.

use prost::Message;
use serde::{Deserialize, Serialize};

use crate::api::omit::empty;
use crate::swarmkit::GenericRuntimeSpec;

/// The kind of task, in the API and for managers.
pub(crate) const RUNTIME: &str = "plugin";
const PAYLOAD_TYPE: &str = "types.docker.com/RuntimePlugin";

/// A plugin that each node of a service has.
#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(default)]
pub struct PluginSpec {
    /// What nodes call it; without one it is the remote name.
    #[prost(string, tag = "1")]
    #[serde(skip_serializing_if = "empty")]
    pub name: String,
    #[prost(string, tag = "2")]
    #[serde(skip_serializing_if = "empty")]
    pub remote: String,
    #[prost(message, repeated, tag = "3")]
    #[serde(skip_serializing_if = "empty")]
    pub privileges: Vec<GrantedPrivilege>,
    /// Nodes install it, and leave it disabled.
    #[prost(bool, tag = "4")]
    #[serde(skip_serializing_if = "empty")]
    pub disabled: bool,
    /// `NAME=value` each.
    #[prost(string, repeated, tag = "5")]
    #[serde(skip_serializing_if = "empty")]
    pub env: Vec<String>,
}

/// A privilege that the plugin has on every node.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default)]
pub struct GrantedPrivilege {
    #[prost(string, tag = "1")]
    #[serde(skip_serializing_if = "empty")]
    pub name: String,
    #[prost(string, tag = "2")]
    #[serde(skip_serializing_if = "empty")]
    pub description: String,
    #[prost(string, repeated, tag = "3")]
    #[serde(skip_serializing_if = "empty")]
    pub value: Vec<String>,
}

impl PluginSpec {
    /// As managers keep it.
    #[must_use]
    pub fn to_generic(&self) -> GenericRuntimeSpec {
        GenericRuntimeSpec {
            kind: RUNTIME.to_owned(),
            payload: Some(prost_types::Any {
                type_url: PAYLOAD_TYPE.to_owned(),
                value: self.encode_to_vec(),
            }),
        }
    }

    /// What a generic task installs; nothing if it is of another kind, or cannot be read.
    #[must_use]
    pub fn of_generic(generic: &GenericRuntimeSpec) -> Option<Self> {
        let payload = generic.payload.as_ref()?;
        let is_plugin = generic.kind.eq_ignore_ascii_case(RUNTIME);
        is_plugin.then(|| Self::decode(payload.value.as_slice()).ok())?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn managers_give_back_what_they_were_given() {
        let json = r#"{"Name":"sshfs","Remote":"vieux/sshfs","Privileges":[{"Name":"network","Value":["host"]}],"Env":["DEBUG=1"]}"#;
        let spec: PluginSpec = crate::api::decode::from_json(json.as_bytes()).unwrap();
        assert_eq!(spec.privileges[0].value, ["host"]);
        let generic = spec.to_generic();
        assert_eq!(PluginSpec::of_generic(&generic), Some(spec));
        let other = GenericRuntimeSpec {
            kind: "other".to_owned(),
            ..generic
        };
        assert_eq!(PluginSpec::of_generic(&other), None);
    }
}
