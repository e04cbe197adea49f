//! The containers of a service.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::api::container::{HealthConfig, Mount, StringMap, Ulimit};
use crate::api::encode::bytes;
use crate::api::omit::empty;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ContainerSpec {
    #[serde(rename = "Image", skip_serializing_if = "empty")]
    pub image: String,
    #[serde(rename = "Labels", skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: StringMap,
    #[serde(rename = "Command", skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    #[serde(rename = "Args", skip_serializing_if = "Vec::is_empty")]
    pub args: Vec<String>,
    #[serde(rename = "Hostname", skip_serializing_if = "empty")]
    pub hostname: String,
    #[serde(rename = "Env", skip_serializing_if = "Vec::is_empty")]
    pub env: Vec<String>,
    #[serde(rename = "Dir", skip_serializing_if = "empty")]
    pub dir: String,
    #[serde(rename = "User", skip_serializing_if = "empty")]
    pub user: String,
    #[serde(rename = "Groups", skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    #[serde(rename = "Privileges", skip_serializing_if = "Option::is_none")]
    pub privileges: Option<Privileges>,
    #[serde(rename = "Init", skip_serializing_if = "Option::is_none")]
    pub init: Option<bool>,
    #[serde(rename = "StopSignal", skip_serializing_if = "empty")]
    pub stop_signal: String,
    #[serde(rename = "TTY", skip_serializing_if = "empty")]
    pub tty: bool,
    #[serde(rename = "OpenStdin", skip_serializing_if = "empty")]
    pub open_stdin: bool,
    #[serde(rename = "ReadOnly", skip_serializing_if = "empty")]
    pub read_only: bool,
    #[serde(rename = "Mounts", skip_serializing_if = "Vec::is_empty")]
    pub mounts: Vec<Mount>,
    #[serde(rename = "StopGracePeriod", skip_serializing_if = "Option::is_none")]
    pub stop_grace_period: Option<i64>,
    #[serde(rename = "Healthcheck", skip_serializing_if = "Option::is_none")]
    pub healthcheck: Option<HealthConfig>,
    #[serde(rename = "Hosts", skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<String>,
    #[serde(rename = "DNSConfig", skip_serializing_if = "Option::is_none")]
    pub dns_config: Option<DnsConfig>,
    #[serde(rename = "Secrets", skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<SecretReference>,
    #[serde(rename = "Configs", skip_serializing_if = "Vec::is_empty")]
    pub configs: Vec<ConfigReference>,
    #[serde(rename = "Isolation", skip_serializing_if = "empty")]
    pub isolation: String,
    #[serde(rename = "Sysctls", skip_serializing_if = "BTreeMap::is_empty")]
    pub sysctls: StringMap,
    #[serde(rename = "CapabilityAdd", skip_serializing_if = "Vec::is_empty")]
    pub capability_add: Vec<String>,
    #[serde(rename = "CapabilityDrop", skip_serializing_if = "Vec::is_empty")]
    pub capability_drop: Vec<String>,
    #[serde(rename = "Ulimits", skip_serializing_if = "Vec::is_empty")]
    pub ulimits: Vec<Ulimit>,
    #[serde(rename = "OomScoreAdj", skip_serializing_if = "empty")]
    pub oom_score_adj: i64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DnsConfig {
    #[serde(rename = "Nameservers", skip_serializing_if = "Vec::is_empty")]
    pub nameservers: Vec<String>,
    #[serde(rename = "Search", skip_serializing_if = "Vec::is_empty")]
    pub search: Vec<String>,
    #[serde(rename = "Options", skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Privileges {
    #[serde(rename = "CredentialSpec")]
    pub credential_spec: Option<CredentialSpec>,
    #[serde(rename = "SELinuxContext")]
    pub selinux_context: Option<SeLinuxContext>,
    #[serde(rename = "Seccomp", skip_serializing_if = "Option::is_none")]
    pub seccomp: Option<SeccompOpts>,
    #[serde(rename = "AppArmor", skip_serializing_if = "Option::is_none")]
    pub app_armor: Option<AppArmorOpts>,
    #[serde(rename = "NoNewPrivileges")]
    pub no_new_privileges: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CredentialSpec {
    #[serde(rename = "Config")]
    pub config: String,
    #[serde(rename = "File")]
    pub file: String,
    #[serde(rename = "Registry")]
    pub registry: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SeLinuxContext {
    #[serde(rename = "Disable")]
    pub disable: bool,
    #[serde(rename = "User")]
    pub user: String,
    #[serde(rename = "Role")]
    pub role: String,
    #[serde(rename = "Type")]
    pub kind: String,
    #[serde(rename = "Level")]
    pub level: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SeccompOpts {
    /// `default`, `unconfined` or `custom`.
    #[serde(rename = "Mode", skip_serializing_if = "empty")]
    pub mode: String,
    #[serde(
        rename = "Profile",
        skip_serializing_if = "Vec::is_empty",
        with = "bytes"
    )]
    pub profile: Vec<u8>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AppArmorOpts {
    /// `default` or `disabled`.
    #[serde(rename = "Mode", skip_serializing_if = "empty")]
    pub mode: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SecretReference {
    #[serde(rename = "File")]
    pub file: Option<FileTarget>,
    #[serde(rename = "SecretID")]
    pub secret_id: String,
    #[serde(rename = "SecretName")]
    pub secret_name: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConfigReference {
    #[serde(rename = "File", skip_serializing_if = "Option::is_none")]
    pub file: Option<FileTarget>,
    #[serde(rename = "Runtime", skip_serializing_if = "Option::is_none")]
    pub runtime: Option<RuntimeTarget>,
    #[serde(rename = "ConfigID")]
    pub config_id: String,
    #[serde(rename = "ConfigName")]
    pub config_name: String,
}

/// A file in the container; the mode is Go's `os.FileMode`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FileTarget {
    #[serde(rename = "Name")]
    pub name: String,
    #[serde(rename = "UID")]
    pub uid: String,
    #[serde(rename = "GID")]
    pub gid: String,
    #[serde(rename = "Mode")]
    pub mode: u32,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RuntimeTarget {}
