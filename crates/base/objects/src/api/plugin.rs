//! Managed plugins: the configuration in their images, and their settings on a host.

use serde::{Deserialize, Serialize};

use super::omit::empty;

/// A plugin as `inspect` shows it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Plugin {
    pub config: PluginConfig,
    pub enabled: bool,
    #[serde(skip_serializing_if = "empty")]
    pub id: String,
    pub name: String,
    /// Where it came from, and where an upgrade comes from.
    #[serde(skip_serializing_if = "empty")]
    pub plugin_reference: String,
    pub settings: PluginSettings,
}

/// The config of a plugin's image: the `config.json` that its author writes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PluginConfig {
    pub args: PluginArgs,
    pub description: String,
    #[serde(skip_serializing_if = "empty")]
    pub docker_version: String,
    pub documentation: String,
    pub entrypoint: Option<Vec<String>>,
    pub env: Option<Vec<PluginEnv>>,
    pub interface: PluginInterface,
    pub ipc_host: bool,
    pub linux: PluginLinux,
    pub mounts: Option<Vec<PluginMount>>,
    pub network: PluginNetwork,
    pub pid_host: bool,
    /// Mounts that the plugin makes below this path are propagated to the host.
    pub propagated_mount: String,
    pub user: PluginUser,
    pub work_dir: String,
    #[serde(rename = "rootfs", skip_serializing_if = "Option::is_none")]
    pub rootfs: Option<PluginRootfs>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PluginArgs {
    pub description: String,
    pub name: String,
    pub settable: Option<Vec<String>>,
    pub value: Option<Vec<String>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PluginEnv {
    pub description: String,
    pub name: String,
    pub settable: Option<Vec<String>>,
    pub value: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PluginInterface {
    #[serde(skip_serializing_if = "empty")]
    pub protocol_scheme: String,
    /// The name of the socket that it listens on, below `/run/docker/plugins`.
    pub socket: String,
    /// `docker.volumedriver/1.0` and the like.
    pub types: Option<Vec<String>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PluginLinux {
    pub allow_all_devices: bool,
    pub capabilities: Option<Vec<String>>,
    pub devices: Option<Vec<PluginDevice>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PluginDevice {
    pub description: String,
    pub name: String,
    pub path: Option<String>,
    pub settable: Option<Vec<String>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PluginMount {
    pub description: String,
    pub destination: String,
    pub name: String,
    pub options: Option<Vec<String>>,
    pub settable: Option<Vec<String>>,
    pub source: Option<String>,
    #[serde(rename = "Type")]
    pub kind: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PluginNetwork {
    /// `host`, `bridge`, `none`, or empty.
    #[serde(rename = "Type")]
    pub kind: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PluginUser {
    #[serde(rename = "GID", skip_serializing_if = "empty")]
    pub gid: u32,
    #[serde(rename = "UID", skip_serializing_if = "empty")]
    pub uid: u32,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PluginRootfs {
    pub diff_ids: Option<Vec<String>>,
    #[serde(rename = "type")]
    pub kind: String,
}

/// What `docker plugin set` changes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PluginSettings {
    pub args: Option<Vec<String>>,
    pub devices: Option<Vec<PluginDevice>>,
    pub env: Option<Vec<String>>,
    pub mounts: Option<Vec<PluginMount>>,
}

/// A privilege on the host that the user must grant before a plugin is installed.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PluginPrivilege {
    pub name: String,
    pub description: String,
    pub value: Option<Vec<String>>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::decode;

    /// As Docker's documentation writes them: keys in small letters.
    const CONFIG: &str = r#"{
        "description": "a volume plugin",
        "entrypoint": ["/sshfs"],
        "env": [{"name": "DEBUG", "settable": ["value"], "value": "0"}],
        "interface": {"socket": "sshfs.sock", "types": ["docker.volumedriver/1.0"]},
        "linux": {"capabilities": ["CAP_SYS_ADMIN"], "devices": [{"path": "/dev/fuse"}]},
        "mounts": [{"destination": "/state", "source": "/srv", "type": "bind", "options": ["rbind"]}],
        "network": {"type": "host"},
        "propagatedMount": "/mnt/volumes",
        "ipchost": true
    }"#;

    #[test]
    fn a_config_is_read_as_documented_and_shown_as_docker_does() {
        let config: PluginConfig = decode::from_json(CONFIG.as_bytes()).unwrap();
        assert_eq!(config.propagated_mount, "/mnt/volumes");
        assert!(config.ipc_host && !config.pid_host);
        let shown = serde_json::to_value(&config).unwrap();
        let interface =
            serde_json::json!({"Socket": "sshfs.sock", "Types": ["docker.volumedriver/1.0"]});
        assert_eq!(shown["Interface"], interface);
        assert_eq!(shown["Network"]["Type"], "host");
        assert_eq!(shown["Mounts"][0]["Type"], "bind");
        assert!(shown["Args"]["Value"].is_null() && shown.get("rootfs").is_none());
    }
}
