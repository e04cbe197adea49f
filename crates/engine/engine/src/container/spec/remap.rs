//! Containers in a user namespace (`userns-remap`).

use serde_json::{Value, json};
use skep_image::archive::{IdRange, OwnerMap};
use skep_objects::api::container::HostConfig;

use super::oci::shared;
use crate::config::EngineConfig;
use crate::error::{EngineError, Result};
use crate::record::{MountRecord, Record};

/// The ids of a container; none where they are the host's.
pub(crate) fn map_of<'a>(host: &HostConfig, config: &'a EngineConfig) -> Option<&'a OwnerMap> {
    let map = config.remap.as_ref();
    map.filter(|_| host.userns_mode != "host")
}

/// Whether a container makes its network namespace itself, so that it belongs to its root. The routing mesh
/// writes hardware addresses, which the kernel allows in the host's namespaces alone.
pub(in crate::container) fn brings_netns(record: &Record, config: &EngineConfig) -> bool {
    let shares = shared(&record.host_config.network_mode).is_some();
    map_of(&record.host_config, config).is_some() && record.task.is_none() && !shares
}

/// Rejects what the kernel allows only to the host's root.
pub(in crate::container) fn validate(host: &HostConfig, config: &EngineConfig) -> Result<()> {
    if map_of(host, config).is_none() {
        return Ok(());
    }
    let joins = |mode: &str| shared(mode).is_some();
    let refusals = [
        (
            host.privileged,
            "privileged mode is incompatible with user namespaces. Add --userns=host",
        ),
        (
            host.network_mode == "host",
            "cannot share the host's network namespace when user namespaces are enabled",
        ),
        (
            host.pid_mode == "host",
            "cannot share the host PID namespace when user namespaces are enabled",
        ),
        (
            joins(&host.pid_mode) || joins(&host.ipc_mode),
            "cannot share the PID or IPC namespace of another container when user namespaces are enabled",
        ),
        (
            config.external_runtime(&host.runtime).is_some(),
            "other runtimes are not supported when user namespaces are enabled",
        ),
    ];
    match refusals.iter().find(|(is_so, _)| *is_so) {
        Some((_, text)) => Err(EngineError::invalid(*text)),
        None => Ok(()),
    }
}

/// Shows the container its volumes and images as its own. Directories of the host keep their owners: that
/// is what these ids are for.
pub(in crate::container) fn map_mounts(
    record: &mut Record,
    has_device: impl Fn(&str) -> bool,
) -> Result<()> {
    let is_own = |mount: &&mut MountRecord| match mount.point.kind.as_str() {
        "volume" => !has_device(&mount.point.name),
        kind => kind == "image",
    };
    for mount in record.mounts.iter_mut().filter(is_own) {
        if mount.lower.len() > 1 {
            return Err(EngineError::NotSupported(
                "a mount of a multi-layer image with user namespaces".to_owned(),
            ));
        }
        mount.options.push("idmap".to_owned());
    }
    Ok(())
}

/// `uidMappings` and `gidMappings`.
pub(in crate::container) fn mappings(ranges: &[IdRange]) -> Value {
    let mapping = |range: &IdRange| json!({"containerID": range.inside, "hostID": range.outside, "size": range.count});
    ranges.iter().map(mapping).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_s_own_is_out_of_reach() {
        let config = EngineConfig {
            remap: Some(OwnerMap::default()),
            ..EngineConfig::default()
        };
        let mut host = HostConfig {
            privileged: true,
            ..HostConfig::default()
        };
        assert!(validate(&host, &EngineConfig::default()).is_ok());
        let text = validate(&host, &config).expect_err("refused").to_string();
        assert!(
            text.starts_with("privileged mode is incompatible"),
            "{text}"
        );
        host.userns_mode = "host".to_owned();
        assert!(validate(&host, &config).is_ok() && map_of(&host, &config).is_none());
    }
}
