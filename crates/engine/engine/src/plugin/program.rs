//! What a plugin's program is started with: its config and its settings in the runtime's terms. Pure.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use skep_image::PLUGIN_ROOT;
use skep_objects::api::container::{DeviceMapping, HostConfig};
use skep_objects::api::plugin::{Plugin, PluginMount};

use crate::container::PluginProgram;
use crate::error::{EngineError, Result};

/// Where a plugin finds the directory of its socket.
const SOCKETS_INSIDE: &str = "/run/docker/plugins";
/// What the plugin mounts for the host, in its folder.
const PROPAGATED: &str = "propagated-mount";

/// A plugin with the directories of the host that belong to it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Placed<'a> {
    pub plugin: &'a Plugin,
    /// The folder with its image, by name.
    pub image: &'a str,
    /// The plugin's folder.
    pub folder: &'a Path,
    /// The directory of its socket.
    pub sockets: &'a Path,
}

impl Placed<'_> {
    pub fn is_on_host_network(&self) -> bool {
        self.plugin.config.network.kind == "host"
    }

    fn root(&self) -> PathBuf {
        self.folder.join(self.image).join(PLUGIN_ROOT)
    }

    pub fn socket(&self) -> PathBuf {
        self.sockets.join(&self.plugin.config.interface.socket)
    }

    /// The directory that it shares with the host, if it has one.
    pub fn propagated(&self) -> Option<PathBuf> {
        let path = &self.plugin.config.propagated_mount;
        (!path.is_empty()).then(|| self.folder.join(PROPAGATED))
    }

    /// Directories of the plugin, and where the host has them.
    pub fn paths(&self) -> Vec<(PathBuf, PathBuf)> {
        let mut paths = vec![(PathBuf::from("/"), self.root())];
        paths.extend(self.binds());
        let inside = PathBuf::from(&self.plugin.config.propagated_mount);
        paths.extend(self.propagated().map(|host| (inside, host)));
        paths
    }

    /// Directories and files of the host that the plugin has: where it sees them, and where they are.
    pub fn binds(&self) -> impl Iterator<Item = (PathBuf, PathBuf)> {
        let mounts = self.plugin.settings.mounts.iter().flatten();
        let binds = mounts.filter(|mount| is_bind(mount));
        binds.filter_map(|mount| {
            let source = mount.source.as_ref().filter(|source| !source.is_empty())?;
            Some((PathBuf::from(&mount.destination), PathBuf::from(source)))
        })
    }

    pub fn program(&self) -> Result<PluginProgram> {
        let Plugin {
            config, settings, ..
        } = self.plugin;
        let mut args = config.entrypoint.clone().unwrap_or_default();
        args.extend(settings.args.iter().flatten().cloned());
        if args.is_empty() {
            let why = format!("plugin {} has no entrypoint", self.plugin.name);
            return Err(EngineError::invalid(why));
        }
        Ok(PluginProgram {
            id: self.plugin.id.clone(),
            root: self.root(),
            args,
            env: settings.env.clone().unwrap_or_default(),
            working_dir: config.work_dir.clone(),
            host_config: self.host_config()?,
            mounts: self.mounts()?,
            is_propagating: self.propagated().is_some(),
        })
    }

    fn host_config(&self) -> Result<HostConfig> {
        let Plugin {
            config, settings, ..
        } = self.plugin;
        let shared = |is_shared: bool, own: &str| match is_shared {
            true => "host".to_owned(),
            false => own.to_owned(),
        };
        let mut devices = Vec::new();
        for device in settings.devices.iter().flatten() {
            let path = device
                .path
                .clone()
                .ok_or_else(|| self.unset(&device.name))?;
            devices.push(DeviceMapping {
                path_in_container: path.clone(),
                path_on_host: path,
                cgroup_permissions: "rwm".to_owned(),
            });
        }
        let all_devices = || vec!["a *:* rwm".to_owned()];
        // As with Docker, the rights that were granted are not cut down again by profiles made for containers.
        let open = ["seccomp=unconfined", "apparmor=unconfined", "label=disable"];
        Ok(HostConfig {
            network_mode: shared(self.is_on_host_network(), "none"),
            ipc_mode: shared(config.ipc_host, "private"),
            pid_mode: shared(config.pid_host, ""),
            cap_add: config.linux.capabilities.clone(),
            devices: Some(devices),
            device_cgroup_rules: config.linux.allow_all_devices.then(all_devices),
            security_opt: Some(open.map(str::to_owned).into()),
            ..HostConfig::default()
        })
    }

    fn unset(&self, name: &str) -> EngineError {
        let plugin = &self.plugin.name;
        let why = format!("plugin {plugin} needs {name}: set it with `docker plugin set`");
        EngineError::invalid(why)
    }

    fn mounts(&self) -> Result<Vec<Value>> {
        let bind = |source: &Path, target: &str, options: &[&str]| json!({"destination": target, "type": "bind", "source": source, "options": options});
        let mut mounts = Vec::new();
        if let Some(host) = self.propagated() {
            let inside = &self.plugin.config.propagated_mount;
            mounts.push(bind(&host, inside, &["rbind", "rw", "rshared"]));
        }
        for mount in self.plugin.settings.mounts.iter().flatten() {
            let source = mount.source.clone();
            let source = source.ok_or_else(|| self.unset(&mount.name))?;
            if source.is_empty() {
                // An optional setting that was left unset.
                continue;
            }
            mounts.push(json!({
                "destination": mount.destination,
                "type": mount.kind,
                "source": source,
                "options": mount.options.clone().unwrap_or_default(),
            }));
        }
        mounts.push(bind(self.sockets, SOCKETS_INSIDE, &["rbind", "rprivate"]));
        if !self.plugin.config.network.kind.is_empty() {
            for file in ["/etc/hosts", "/etc/resolv.conf"] {
                mounts.push(bind(Path::new(file), file, &["rbind", "ro"]));
            }
        }
        Ok(mounts)
    }
}

fn is_bind(mount: &PluginMount) -> bool {
    let mut options = mount.options.iter().flatten();
    mount.kind == "bind" || options.any(|option| matches!(option.as_str(), "bind" | "rbind"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugin::settings;
    use skep_objects::api::decode::from_json;

    fn plugin(config: &str) -> Plugin {
        let config = from_json(config.as_bytes()).unwrap();
        Plugin {
            name: "p:latest".to_owned(),
            settings: settings::initial(&config),
            config,
            ..Plugin::default()
        }
    }

    fn placed(plugin: &Plugin) -> Placed<'_> {
        Placed {
            plugin,
            image: "image-1",
            folder: Path::new("/data/p"),
            sockets: Path::new("/run/p"),
        }
    }

    #[test]
    fn rights_and_mounts_are_those_of_the_config() {
        let plugin = plugin(
            r#"{
                "entrypoint": ["/sshfs"], "args": {"value": ["-v"]}, "network": {"type": "host"},
                "propagatedMount": "/mnt/volumes", "interface": {"socket": "sshfs.sock"},
                "mounts": [
                    {"destination": "/state", "source": "/srv", "type": "bind", "options": ["rbind"]},
                    {"destination": "/root/.ssh", "source": "", "type": "bind", "options": ["rbind"]}
                ],
                "linux": {"capabilities": ["CAP_SYS_ADMIN"], "devices": [{"path": "/dev/fuse"}]}
            }"#,
        );
        let placed = placed(&plugin);
        let program = placed.program().unwrap();
        assert_eq!(program.args, ["/sshfs", "-v"]);
        assert_eq!(program.host_config.network_mode, "host");
        assert!(program.is_propagating);
        let targets = program.mounts.iter().map(|mount| &mount["destination"]);
        let expect = [
            "/mnt/volumes",
            "/state",
            "/run/docker/plugins",
            "/etc/hosts",
            "/etc/resolv.conf",
        ];
        assert_eq!(targets.collect::<Vec<_>>(), expect);
        assert_eq!(placed.socket(), Path::new("/run/p/sshfs.sock"));
        let expect = [
            ("/", "/data/p/image-1/rootfs"),
            ("/state", "/srv"),
            ("/mnt/volumes", "/data/p/propagated-mount"),
        ];
        let expect = expect.map(|(inside, host)| (inside.into(), host.into()));
        assert_eq!(placed.paths(), expect);
    }

    #[test]
    fn a_mount_without_a_source_has_to_be_set_first() {
        let plugin = plugin(
            r#"{"entrypoint": ["/p"], "mounts": [{"name": "keys", "destination": "/k", "settable": ["source"]}]}"#,
        );
        let error = placed(&plugin).program().unwrap_err().to_string();
        let expect = "plugin p:latest needs keys: set it with `docker plugin set`";
        assert_eq!(error, expect);
    }
}
