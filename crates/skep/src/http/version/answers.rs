//! Adapts answers for older clients: adds fields that were removed since, and removes newer ones.

use serde_json::Value;
use skep_objects::api::container::{ContainerInspect, ContainerSummary};
use skep_objects::api::network::Network;
use skep_objects::api::stats::Stats;
use skep_objects::api::system::Info;

use super::{ApiVersion, Fields};

/// `GET /containers/{id}/json`.
pub fn container(version: ApiVersion, container: &mut ContainerInspect) {
    if version >= ApiVersion(1, 45) {
        return;
    }
    // Names that others find it by were among those that it was given.
    let short = container.id.get(..12).unwrap_or(&container.id).to_owned();
    for (name, settings) in &mut container.network_settings.networks {
        if matches!(name.as_str(), "bridge" | "host" | "none" | "default") {
            continue;
        }
        let aliases = settings.aliases.get_or_insert_default();
        for alias in [&short, &container.config.hostname] {
            if !alias.is_empty() && !aliases.contains(alias) {
                aliases.push(alias.clone());
            }
        }
    }
}

/// A row of `GET /containers/json`.
pub fn row(version: ApiVersion, row: &mut ContainerSummary) {
    if version < ApiVersion(1, 46) {
        row.host_config.annotations = None;
    }
    if version < ApiVersion(1, 52) {
        row.health = None;
    }
}

/// `GET /containers/{id}/stats`.
pub fn stats(version: ApiVersion, stats: &mut Stats) {
    if version >= ApiVersion(1, 52) {
        "linux".clone_into(&mut stats.os_type);
    }
}

/// `GET /networks/{id}`.
pub fn network(version: ApiVersion, network: &mut Network) {
    if !tells_addresses(version) {
        network.status = None;
    }
}

/// Whether `GET /networks/{id}` tells how many addresses are left.
pub fn tells_addresses(version: ApiVersion) -> bool {
    version >= ApiVersion(1, 52)
}

/// `GET /info`.
pub fn info(fields: Fields, info: &mut Info) {
    let version = fields.newest;
    if version < ApiVersion(1, 44) {
        for runtime in info.runtimes.values_mut() {
            runtime.status = None;
        }
    }
    if version < ApiVersion(1, 46) {
        info.containerd = None;
    }
    if version < ApiVersion(1, 49) {
        info.firewall_backend = None;
    }
    if fields.oldest < ApiVersion(1, 49) {
        for commit in [
            &mut info.containerd_commit,
            &mut info.runc_commit,
            &mut info.init_commit,
        ] {
            commit.expected = Some(commit.id.clone());
        }
        info.registry_config.nondistributable_cidrs = Some(Value::Null);
        info.registry_config.nondistributable_hostnames = Some(Value::Null);
    }
    if version < ApiVersion(1, 50) {
        info.discovered_devices = Vec::new();
    }
    if fields.oldest < ApiVersion(1, 50) {
        info.bridge_nf_iptables = Some(false);
        info.bridge_nf_ip6tables = Some(false);
    }
}

/// Whether `GET /networks` lists each network's containers.
pub fn lists_members(version: ApiVersion) -> bool {
    version < ApiVersion(1, 28)
}
