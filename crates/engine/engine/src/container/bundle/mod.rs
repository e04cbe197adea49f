//! Writes the bundle that a container is started from: its OCI configuration, the files below `/etc`, and
//! what its shim has to know.

pub(in crate::container) mod preparation;
pub(in crate::container) mod secret_variables;
mod shared_namespaces;

use std::path::Path;
use std::sync::Arc;

use skep_files::ignore_not_found;
use skep_image::layered_root::LayeredRoot;
use skep_plugin::Plugins;
use skep_runtime::systemd;
use skep_runtime::user::ResolvedUser;

use super::Containers;
use super::confinement::Confinement;
use super::files::images::ContainerImages;
use super::files::memory_files::MemoryFiles;
use super::files::shared_memory;
use super::networking::Networking;
use super::spec::cgroup_parent;
use crate::config::EngineConfig;
use crate::error::{EngineError, Result};
use crate::record::Record;
use crate::settings::Settings;
use crate::volume::Volumes;

#[derive(Debug)]
pub(crate) struct Bundles {
    pub config: Arc<EngineConfig>,
    pub settings: Arc<Settings>,
    pub containers: Arc<Containers>,
    pub images: Arc<ContainerImages>,
    pub volumes: Volumes,
    /// Secrets and configs of running tasks.
    pub memory_files: MemoryFiles,
    pub networking: Arc<Networking>,
    pub plugins: Plugins,
}

impl Bundles {
    pub(in crate::container) fn cgroup(&self, record: &Record) -> String {
        let parent = match record.host_config.cgroup_parent.as_str() {
            "" => &self.config.cgroup_parent,
            parent => parent,
        };
        cgroup_parent::path(parent, &record.id, systemd::runs_here())
    }

    pub(in crate::container) fn confinement(&self, record: &Record) -> Result<Confinement> {
        Confinement::of(record, &self.config, &self.containers)
    }
}

/// Creates an empty bundle directory, so that no file of an earlier run is mistaken for a new one.
pub(in crate::container) fn fresh_bundle(bundle: &Path) -> Result<()> {
    ignore_not_found(shared_memory::remove_bundle(bundle))
        .map_err(EngineError::io("remove", bundle))?;
    std::fs::create_dir(bundle).map_err(EngineError::io("create", bundle))
}

/// Looks the user up in the container's own files.
pub(in crate::container) fn resolve_user(
    layered: &LayeredRoot,
    user: &str,
    groups: &[String],
) -> Result<ResolvedUser> {
    let text = |path: &str| layered.read_to_string(path).unwrap_or_default();
    skep_runtime::user::resolve(user, groups, &text("/etc/passwd"), &text("/etc/group"))
        .map_err(|error| EngineError::invalid(error.to_string()))
}
