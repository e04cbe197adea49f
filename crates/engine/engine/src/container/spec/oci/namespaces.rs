//! Namespaces, own or shared, and the kernel parameters that live in them.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::{Value, json};
use skep_objects::api::container::HostConfig;
use skep_objects::kernel::is_ipc_sysctl;

use super::SpecInputs;
use crate::error::{EngineError, Result};

/// Namespaces of other containers, as paths below `/proc`.
#[derive(Debug, Clone, Default)]
pub(crate) struct JoinedNamespaces {
    pub pid: Option<PathBuf>,
    pub ipc: Option<PathBuf>,
    /// `/dev/shm` of the container whose ipc namespace is joined.
    pub shm: Option<PathBuf>,
}

/// The container that a mode `container:x` names.
pub(crate) fn shared(mode: &str) -> Option<&str> {
    mode.strip_prefix("container:")
}

pub(super) fn list(inputs: &SpecInputs<'_>) -> Vec<Value> {
    let host = &inputs.record.host_config;
    let mut list = vec![json!({"type": "mount"})];
    let mut add = |kind: &str, mode: &str, joined: Option<&PathBuf>| match (mode, joined) {
        ("host", _) => {}
        (_, Some(path)) => list.push(json!({"type": kind, "path": path})),
        _ => list.push(json!({"type": kind})),
    };
    let network = if inputs.netns.is_none() { "host" } else { "" };
    // The container's root owns a network namespace only if it is created with the user namespace.
    let joined = inputs.netns.as_ref().filter(|_| !inputs.brings_netns);
    add("network", network, joined);
    if inputs.ids.is_some() {
        add("user", "", None);
    }
    add("uts", &host.uts_mode, None);
    add("pid", &host.pid_mode, inputs.joined.pid.as_ref());
    add("ipc", &host.ipc_mode, inputs.joined.ipc.as_ref());
    add("cgroup", &host.cgroupns_mode, None);
    list
}

/// Kernel parameters: the user's over Docker's own.
pub(super) fn sysctls(inputs: &SpecInputs<'_>) -> Result<BTreeMap<String, String>> {
    let host = &inputs.record.host_config;
    let wanted = host.sysctls.clone().unwrap_or_default();
    validate(host, &wanted)?;
    let mut all = BTreeMap::new();
    if inputs.netns.is_some() && shared(&host.network_mode).is_none() {
        all = of_network(host);
        if let Some(ids) = inputs.ids {
            let groups = ids.gids.iter().map(|range| range.count);
            let last = groups.sum::<u32>().saturating_sub(1);
            all.insert(PING.to_owned(), format!("0 {last}"));
        }
    }
    all.extend(wanted);
    if inputs.ids.is_some() && inputs.record.task.is_some() {
        // The container's root has no right to them; the engine has set them.
        all.retain(|key, _| !key.starts_with("net."));
    }
    Ok(all)
}

const PING: &str = "net.ipv4.ping_group_range";

/// Those of a network that a container has for itself: it may use low ports and ping without privilege.
pub(crate) fn of_network(host: &HostConfig) -> BTreeMap<String, String> {
    let usual = [
        ("net.ipv4.ip_unprivileged_port_start", "0"),
        (PING, "0 2147483647"),
    ];
    let mut usual = Vec::from(usual.map(|(key, value)| (key.to_owned(), value.to_owned())));
    // The kernel refuses groups that a user namespace does not have. Docker leaves the range out too.
    usual.retain(|(key, _)| key != PING || !skep_files::in_user_namespace());
    let wanted = host.sysctls.clone().unwrap_or_default().into_iter();
    let wanted = wanted.filter(|(key, _)| key.starts_with("net."));
    usual.into_iter().chain(wanted).collect()
}

/// Rejects sysctls that do not belong to the container's own namespaces.
pub(crate) fn validate(host: &HostConfig, wanted: &BTreeMap<String, String>) -> Result<()> {
    for key in wanted.keys() {
        let ipc = is_ipc_sysctl(key);
        let net = key.starts_with("net.");
        let shares_host = (ipc && host.ipc_mode == "host") || (net && host.network_mode == "host");
        if shares_host {
            let what = if ipc { "ipc" } else { "network" };
            return Err(EngineError::invalid(format!(
                "sysctl '{key}' not allowed in host {what} namespace"
            )));
        }
        let uts = matches!(key.as_str(), "kernel.domainname") && host.uts_mode != "host";
        if !ipc && !net && !uts {
            return Err(EngineError::invalid(format!(
                "sysctl '{key}' is not allowed"
            )));
        }
    }
    Ok(())
}
