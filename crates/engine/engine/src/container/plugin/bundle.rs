//! Writes what the shim of a plugin's program reads.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use skep_image::layered_root::LayeredRoot;
use skep_objects::api::container::Config;
use skep_objects::ids::short_id;
use skep_runtime::shim::{LogSpec, ShimSpec};

use super::{PluginProgram, PluginPrograms};
use crate::config::EngineConfig;
use crate::container::bundle::{fresh_bundle, resolve_user};
use crate::container::confinement::apparmor;
use crate::container::spec::{defaults, oci};
use crate::error::{EngineError, Result};
use crate::record::Record;

impl PluginProgram {
    /// The program as the container that it is.
    fn record(&self, config: &EngineConfig) -> Record {
        let mut host_config = self.host_config.clone();
        // What it mounts and writes is the host's.
        "host".clone_into(&mut host_config.userns_mode);
        defaults::fill(&mut host_config, config);
        let mut args = self.args.iter().cloned();
        Record {
            name: format!("plugin-{}", short_id(&self.id)),
            id: self.id.clone(),
            config: Config {
                // Log plugins label entries with it, and CSI plugins take it for the node's id.
                hostname: rustix::system::uname()
                    .nodename()
                    .to_string_lossy()
                    .into_owned(),
                env: Some(self.env.clone()),
                working_dir: self.working_dir.clone(),
                ..Config::default()
            },
            host_config,
            path: args.next().unwrap_or_default(),
            args: args.collect(),
            ..Record::default()
        }
    }
}

impl PluginPrograms {
    /// Without `netns` the program is in the host's network.
    pub(super) fn write_bundle(
        &self,
        program: &PluginProgram,
        netns: Option<PathBuf>,
        bundle: &Path,
    ) -> Result<()> {
        let bundles = &self.bundles;
        let config = bundles.settings.current();
        if let Some(parent) = bundle.parent() {
            std::fs::create_dir_all(parent).map_err(EngineError::io("create", parent))?;
        }
        fresh_bundle(bundle)?;
        let record = program.record(&config);
        let confinement = bundles.confinement(&record)?;
        apparmor::ensure(&confinement.profile)?;
        let root = LayeredRoot::new([program.root.clone()]);
        let external = config.runtime_call(&record.host_config.runtime);
        let mut spec = oci::specification(&oci::SpecInputs {
            record: &record,
            rootfs: &program.root,
            netns,
            joined: oci::JoinedNamespaces::default(),
            hostname: &record.config.hostname,
            user: &resolve_user(&root, "", &[])?,
            cgroup: bundles.cgroup(&record),
            files: Vec::new(),
            default_ulimits: &config.default_ulimits,
            init: false,
            cdi_dirs: &config.cdi_spec_dirs,
            link_env: Vec::new(),
            ids: None,
            brings_netns: false,
            confinement: &confinement,
            is_external: external.is_some(),
        })?;
        add_mounts(&mut spec, program);
        crate::disk::save_json(&bundle.join("config.json"), &spec, false)?;
        let host = &record.host_config;
        let capabilities = oci::for_container(host)?;
        let filters = config.exec_root.join("seccomp");
        let shim = ShimSpec {
            id: record.id.clone(),
            terminal: false,
            console_size: None,
            open_stdin: false,
            stdin_once: false,
            log: LogSpec::None,
            overlay: None,
            seccomp_filter: oci::seccomp_filter(host, &capabilities, &filters)?,
            external,
        };
        shim.save(bundle)
            .map_err(|error| EngineError::Start(error.to_string()))
    }
}

/// Puts the plugin's mounts after the usual ones, and in the place of those at the same path.
fn add_mounts(spec: &mut Value, program: &PluginProgram) {
    if let Some(mounts) = spec["mounts"].as_array_mut() {
        let is_own = |mount: &Value| {
            let mut own = program.mounts.iter();
            own.any(|own| own["destination"] == mount["destination"])
        };
        mounts.retain(|mount| !is_own(mount));
        mounts.extend(program.mounts.iter().cloned());
    }
    if program.is_propagating {
        spec["linux"]["rootfsPropagation"] = json!("rshared");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mount_of_the_plugin_takes_the_place_of_a_usual_one() {
        let program = PluginProgram {
            id: String::new(),
            root: PathBuf::new(),
            args: Vec::new(),
            env: Vec::new(),
            working_dir: String::new(),
            host_config: skep_objects::api::container::HostConfig::default(),
            mounts: vec![json!({"destination": "/dev/shm", "source": "/dev/shm"})],
            is_propagating: true,
        };
        let mut spec = json!({
            "mounts": [{"destination": "/proc"}, {"destination": "/dev/shm", "source": "shm"}],
            "linux": {},
        });
        add_mounts(&mut spec, &program);
        let expect = json!([
            {"destination": "/proc"},
            {"destination": "/dev/shm", "source": "/dev/shm"},
        ]);
        assert_eq!(spec["mounts"], expect);
        assert_eq!(spec["linux"]["rootfsPropagation"], "rshared");
    }
}
