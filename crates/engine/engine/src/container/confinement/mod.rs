//! The settings of the kernel's security modules for a container: the AppArmor profile and the SELinux label
//! of its processes, and the label of its files.

pub(crate) mod apparmor;
pub(crate) mod relabel;
pub(crate) mod selinux;

use skep_objects::api::container::HostConfig;

use crate::config::EngineConfig;
use crate::container::spec::oci::SecurityOptions;
use crate::container::{Containers, shared_namespace};
use crate::error::Result;
use crate::record::Record;

/// How a container is confined; empty where the host has no such module, or does not use it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Confinement {
    /// The AppArmor profile of its processes.
    pub profile: String,
    /// The SELinux label of its processes.
    pub process_label: String,
    /// The SELinux label of its files.
    pub mount_label: String,
}

impl Confinement {
    /// How a container is confined, or will be.
    pub(crate) fn of(
        record: &Record,
        config: &EngineConfig,
        containers: &Containers,
    ) -> Result<Self> {
        let host = &record.host_config;
        let options = SecurityOptions::parse(host)?;
        let profile = match apparmor::is_enabled() {
            true => apparmor::choose(&options, host.privileged, &config.apparmor_profile),
            false => String::new(),
        };
        let mut confinement = Self {
            profile,
            ..Self::default()
        };
        if config.selinux
            && let Some(contexts) = selinux::Contexts::load()
        {
            let level = selinux::categories(
                level_source(host, containers)
                    .as_ref()
                    .unwrap_or(&record.id),
            );
            let is_open = host.privileged || host.ipc_mode == "host" || host.pid_mode == "host";
            let labels = contexts.labels(&options.labels, is_open, &level)?;
            (confinement.process_label, confinement.mount_label) = labels;
        }
        Ok(confinement)
    }
}

/// Containers that share namespaces reach each other's files, so they have one level.
fn level_source(host: &HostConfig, containers: &Containers) -> Option<String> {
    let modes = [&host.ipc_mode, &host.pid_mode];
    let other = modes.into_iter().find_map(|mode| shared_namespace(mode))?;
    let other = containers.find(other).ok()?;
    Some(other.id.clone())
}
