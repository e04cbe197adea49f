//! Generates the OCI configuration of a container. All decisions are made here; the runtime only
//! carries them out.
//!
//! The result is JSON, as it is stored in the bundle.

mod capabilities;
mod devices;
mod mounts;
mod namespaces;
mod process;
mod resources;
mod security;

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use skep_image::archive::OwnerMap;

pub(crate) use capabilities::{CapabilitySet, for_container, for_exec};
pub(crate) use mounts::BindFile;
pub(crate) use namespaces::{JoinedNamespaces, of_network, shared};
pub(crate) use process::{environment, exec_process, lowest_oom_score};
pub(crate) use resources::resources;
pub(crate) use security::{
    SecurityOptions, seccomp_filter, seccomp_profile, warnings as security_warnings,
};

use crate::container::confinement::Confinement;
use crate::container::spec::remap::mappings;
use crate::error::Result;
use crate::record::Record;

/// The input for the OCI configuration.
pub(crate) struct SpecInputs<'a> {
    pub record: &'a Record,
    pub rootfs: &'a Path,
    /// Path of the network namespace; none is the host's.
    pub netns: Option<PathBuf>,
    /// Namespaces of other containers that are joined.
    pub joined: JoinedNamespaces,
    pub hostname: &'a str,
    pub user: &'a skep_runtime::user::ResolvedUser,
    pub cgroup: String,
    /// `/etc/hosts` and its like, secrets, configs, the init.
    pub files: Vec<BindFile>,
    pub default_ulimits: &'a std::collections::BTreeMap<String, (i64, i64)>,
    pub init: bool,
    pub cdi_dirs: &'a [PathBuf],
    /// Variables of linked containers.
    pub link_env: Vec<String>,
    /// The host's ids for the container's, where they are others.
    pub ids: Option<&'a OwnerMap>,
    /// The network namespace is made with the container, and belongs to its root.
    pub brings_netns: bool,
    /// Settings for the kernel's security modules.
    pub confinement: &'a Confinement,
    /// It runs on a runtime other than our own.
    pub is_external: bool,
}

/// The whole `config.json`.
pub(crate) fn specification(inputs: &SpecInputs<'_>) -> Result<Value> {
    let record = inputs.record;
    let host = &record.host_config;
    let security = SecurityOptions::parse(host)?;
    let capabilities = for_container(host)?;
    let mut spec = json!({
        "ociVersion": "1.2.0",
        "hostname": inputs.hostname,
        "domainname": record.config.domainname,
        "root": { "path": inputs.rootfs, "readonly": host.readonly_rootfs },
        "process": process::init_process(inputs, &capabilities, &security)?,
        "mounts": mounts::list(inputs)?,
        "annotations": host.annotations.clone().unwrap_or_default(),
        "linux": {
            "cgroupsPath": inputs.cgroup,
            "namespaces": namespaces::list(inputs),
            "resources": resources(host)?,
            "sysctl": namespaces::sysctls(inputs)?,
            "maskedPaths": host.masked_paths.clone().unwrap_or_default(),
            "readonlyPaths": host.readonly_paths.clone().unwrap_or_default(),
        },
    });
    if let Some(propagation) = mounts::rootfs_propagation(record) {
        spec["linux"]["rootfsPropagation"] = json!(propagation);
    }
    if let Some(profile) = seccomp_profile(host, &capabilities, inputs.is_external)? {
        spec["linux"]["seccomp"] = profile;
    }
    if !inputs.confinement.mount_label.is_empty() {
        spec["linux"]["mountLabel"] = json!(inputs.confinement.mount_label);
    }
    if let Some(ids) = inputs.ids {
        spec["linux"]["uidMappings"] = mappings(&ids.uids);
        spec["linux"]["gidMappings"] = mappings(&ids.gids);
    }
    let (nodes, rules) = devices::devices(host)?;
    spec["linux"]["devices"] = Value::Array(nodes);
    spec["linux"]["resources"]["devices"] = Value::Array(rules);
    crate::container::spec::cdi::inject(&mut spec, host, inputs.cdi_dirs)?;
    if host.uts_mode == "host" {
        let object = spec.as_object_mut().expect("made as an object above");
        object.remove("hostname");
        object.remove("domainname");
    }
    Ok(spec)
}
