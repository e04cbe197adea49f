//! The rights on the host that a plugin's config asks for, and that its user grants. Pure.

use skep_objects::api::plugin::{PluginConfig, PluginPrivilege};

use crate::error::{EngineError, Result};

/// The privileges that the user must grant before the plugin is installed, in Docker's words.
pub(super) fn of(config: &PluginConfig) -> Vec<PluginPrivilege> {
    let mut all = Vec::new();
    let mut add = |name: &str, description: &str, value: Vec<String>| {
        all.push(PluginPrivilege {
            name: name.to_owned(),
            description: description.to_owned(),
            value: Some(value),
        });
    };
    let yes = || vec!["true".to_owned()];
    let network = &config.network.kind;
    if !matches!(network.as_str(), "" | "null" | "bridge") {
        let description = "permissions to access a network";
        add("network", description, vec![network.clone()]);
    }
    if config.ipc_host {
        let description = "allow access to host ipc namespace";
        add("host ipc namespace", description, yes());
    }
    if config.pid_host {
        let description = "allow access to host pid namespace";
        add("host pid namespace", description, yes());
    }
    let mounts = config.mounts.iter().flatten();
    for source in mounts.filter_map(|mount| mount.source.clone()) {
        add("mount", "host path to mount", vec![source]);
    }
    let devices = config.linux.devices.iter().flatten();
    for path in devices.filter_map(|device| device.path.clone()) {
        add("device", "host device to access", vec![path]);
    }
    if config.linux.allow_all_devices {
        let description = "allow 'rwm' access to all devices";
        add("allow-all-devices", description, yes());
    }
    let capabilities = config.linux.capabilities.clone().unwrap_or_default();
    if !capabilities.is_empty() {
        let description = "list of additional capabilities required";
        add("capabilities", description, capabilities);
    }
    all
}

/// Refuses a plugin that asks for other rights than were granted: its config may have changed since they were shown.
pub(super) fn check(config: &PluginConfig, granted: &[PluginPrivilege]) -> Result<()> {
    let sorted = |privileges: &[PluginPrivilege]| {
        let pair = |one: &PluginPrivilege| {
            let mut value = one.value.clone().unwrap_or_default();
            value.sort();
            (one.name.clone(), value)
        };
        let mut pairs: Vec<_> = privileges.iter().map(pair).collect();
        pairs.sort();
        pairs
    };
    match sorted(&of(config)) == sorted(granted) {
        true => Ok(()),
        false => Err(EngineError::invalid("incorrect privileges")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use skep_objects::api::decode::from_json;

    #[test]
    fn what_was_granted_is_what_the_config_asks_for() {
        let config: PluginConfig = from_json(
            br#"{
                "network": {"type": "host"}, "pidhost": true,
                "mounts": [{"source": "/a"}, {"destination": "/b"}],
                "linux": {"capabilities": ["CAP_SYS_ADMIN"], "devices": [{"path": "/dev/fuse"}]}
            }"#,
        )
        .unwrap();
        let mut asked = of(&config);
        let names: Vec<&str> = asked.iter().map(|one| one.name.as_str()).collect();
        let expect = [
            "network",
            "host pid namespace",
            "mount",
            "device",
            "capabilities",
        ];
        assert_eq!(names, expect);
        asked.reverse();
        check(&config, &asked).unwrap();
        asked.pop();
        assert!(check(&config, &asked).is_err());
        assert!(of(&PluginConfig::default()).is_empty());
    }
}
