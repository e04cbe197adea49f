//! Reports keys that are accepted without effect. Only those that Docker itself ignores silently are
//! not reported, if Docker's rules apply.
//!
//! Nested keys are written with dots. `*` stands for every entry of a map or list.

use std::collections::BTreeSet;

use serde_json::{Map, Value};
use skep_objects::extras::Extra;

use super::dialect::Dialect;

/// Keys that Docker reports as unsupported, without those that skep applies: see [`Extra`].
const DOCKERS_UNSUPPORTED: [&str; 10] = [
    "build",
    "cgroup_parent",
    "cgroupns_mode",
    "domainname",
    "external_links",
    "links",
    "mac_address",
    "network_mode",
    "restart",
    "userns_mode",
];
/// Keys that Docker ignores without a warning.
const DOCKERS_SILENT: [&str; 4] = [
    "depends_on",
    "networks.*.ipv4_address",
    "networks.*.ipv6_address",
    "tmpfs",
];
/// Keys of the Compose Specification that no service of a swarm can have.
const NOT_IN_SWARMS: [&str; 47] = [
    "annotations",
    "attach",
    "blkio_config",
    "build",
    "cgroup",
    "cgroup_parent",
    "cgroupns_mode",
    "cpu_count",
    "cpu_percent",
    "cpu_period",
    "cpu_quota",
    "cpu_rt_period",
    "cpu_rt_runtime",
    "cpu_shares",
    "cpuset",
    "depends_on.*.restart",
    "deploy.resources.reservations.devices.*.options",
    "develop",
    "device_cgroup_rules",
    "domainname",
    "driver_opts",
    "external_links",
    "links",
    "mac_address",
    "models",
    "networks.*.gw_priority",
    "networks.*.interface_name",
    "networks.*.ipv4_address",
    "networks.*.ipv6_address",
    "networks.*.link_local_ips",
    "networks.*.mac_address",
    "networks.*.priority",
    "oom_kill_disable",
    "ports.*.app_protocol",
    "ports.*.name",
    "post_start",
    "pre_start",
    "pre_stop",
    "pull_policy",
    "pull_refresh_after",
    "runtime",
    "storage_opt",
    "use_api_socket",
    "userns_mode",
    "uts",
    "volumes.*.bind.selinux",
    "volumes_from",
];
/// Keys outside of services that have no effect.
const TOP_LEVEL: [&str; 1] = ["models"];

fn reported_keys(dialect: Dialect) -> Vec<&'static str> {
    match dialect {
        Dialect::Compose => NOT_IN_SWARMS.to_vec(),
        Dialect::Docker { exact: false } => {
            [&DOCKERS_UNSUPPORTED[..], &DOCKERS_SILENT[..]].concat()
        }
        Dialect::Docker { exact: true } => [
            &DOCKERS_UNSUPPORTED[..],
            &Extra::ALL.map(Extra::compose_key)[..],
        ]
        .concat(),
    }
}

/// The keys of a file that have no effect, sorted, without the user's names in them.
pub(super) fn found(dialect: Dialect, file: &Value) -> Vec<String> {
    let services = || {
        file["services"]
            .as_object()
            .into_iter()
            .flat_map(Map::values)
    };
    let mut found: Vec<String> = reported_keys(dialect)
        .into_iter()
        .filter(|key| services().any(|service| has(service, key)))
        .map(|key| key.replace(".*", ""))
        .collect();
    if !matches!(dialect, Dialect::Docker { exact: true }) {
        let tops = TOP_LEVEL.into_iter().filter(|key| has(file, key));
        found.extend(tops.map(|key| key.replace(".*", "")));
    }
    found.sort_unstable();
    found.dedup();
    found
}

pub(super) fn remove_all(dialect: Dialect, file: &mut Value) {
    let silent = match dialect {
        Dialect::Compose => &[][..],
        Dialect::Docker { .. } => &DOCKERS_SILENT[..],
    };
    let services = file.get_mut("services").and_then(Value::as_object_mut);
    for service in services.into_iter().flat_map(Map::values_mut) {
        for key in reported_keys(dialect).iter().chain(silent) {
            // Docker says that it ignores `restart`, and applies it all the same.
            if *key != "restart" {
                remove(service, key);
            }
        }
    }
}

/// Whether a value exists at a place. An empty value counts only directly below a service, as with Docker.
fn has(value: &Value, place: &str) -> bool {
    let Some((first, rest)) = place.split_once('.') else {
        return value.get(place).is_some();
    };
    has_below(&value[first], rest)
}

fn has_below(value: &Value, place: &str) -> bool {
    let (first, rest) = place.split_once('.').unwrap_or((place, ""));
    match (first, value) {
        ("*", Value::Object(map)) => map.values().any(|value| has_below(value, rest)),
        ("*", Value::Array(list)) => list.iter().any(|value| has_below(value, rest)),
        (key, value) if rest.is_empty() => !matches!(
            value.get(key),
            None | Some(Value::Null | Value::Bool(false))
        ),
        (key, value) => has_below(&value[key], rest),
    }
}

pub(super) fn remove(value: &mut Value, place: &str) {
    let Some((first, rest)) = place.split_once('.') else {
        if let Value::Object(map) = value {
            map.shift_remove(place);
        }
        return;
    };
    match (first, value) {
        ("*", Value::Object(map)) => map.values_mut().for_each(|value| remove(value, rest)),
        ("*", Value::Array(list)) => list.iter_mut().for_each(|value| remove(value, rest)),
        (key, value) => {
            if let Some(inner) = value.get_mut(key) {
                remove(inner, rest);
            }
        }
    }
}

/// Removes the host addresses of published ports, with a warning for each, as `docker stack config` does.
pub(super) fn remove_host_addresses(services: &mut Map<String, Value>) -> Vec<String> {
    let mut lines = Vec::new();
    let services = services.values_mut();
    let lists = services.filter_map(|service| service.get_mut("ports")?.as_array_mut());
    for port in lists.flatten().filter_map(Value::as_object_mut) {
        let Some(Value::String(ip)) = port.shift_remove("host_ip") else {
            continue;
        };
        let address = ip.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
        let Ok(address) = address else {
            lines.push(format!("ignoring IP-address ({ip}): invalid address"));
            continue;
        };
        if address.is_unspecified() {
            continue;
        }
        let host = match address {
            std::net::IpAddr::V6(ip) => format!("[{ip}]"),
            std::net::IpAddr::V4(ip) => ip.to_string(),
        };
        let text = |key: &str| {
            port.get(key)
                .map(super::long_forms::scalar_text)
                .unwrap_or_default()
        };
        let protocol = match text("protocol") {
            empty if empty.is_empty() => "tcp".to_owned(),
            protocol => protocol,
        };
        lines.push(crate::output::warning(&format!(
            "ignoring IP-address ({host}:{}:{}/{protocol}) service will listen on '0.0.0.0'",
            text("published"),
            text("target"),
        )));
    }
    lines
}

/// Removes repeated ports.
pub(super) fn merge_equal_ports(services: &mut Map<String, Value>) {
    let services = services.values_mut();
    for ports in services.filter_map(|service| service.get_mut("ports")?.as_array_mut()) {
        let mut known = BTreeSet::new();
        ports.retain(|port| {
            let parts = ["host_ip", "mode", "protocol", "published", "target"]
                .map(|key| port[key].to_string());
            known.insert(parts)
        });
    }
}

/// Replaces bridge networks by overlay networks, with a warning for each: services cannot use a bridge, which
/// belongs to one host.
pub(super) fn replace_bridges(file: &mut Value) -> Vec<String> {
    let mut lines = Vec::new();
    let networks = file.get_mut("networks").and_then(Value::as_object_mut);
    for (name, network) in networks.into_iter().flatten() {
        if network["driver"] != "bridge" {
            continue;
        }
        network["driver"] = "overlay".into();
        if let Some(options) = network
            .get_mut("driver_opts")
            .and_then(Value::as_object_mut)
        {
            options.retain(|key, _| !key.starts_with("com.docker.network.bridge."));
        }
        lines.push(format!(
            "The network {name:?} is an overlay network: swarm services cannot use a bridge network."
        ));
    }
    lines
}
