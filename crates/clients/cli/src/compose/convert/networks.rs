//! Converts the networks of a stack file to bodies of `POST /networks/create`.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::{PREDEFINED, Parts, Stack};
use crate::compose::external_objects::external_name;
use crate::compose::long_forms::scalar_text;
use crate::error::CliError;

/// Only networks that services use are created.
pub(super) fn networks(
    parts: &Parts<'_>,
    services: &Map<String, Value>,
    converted: &mut Stack,
) -> Result<(), CliError> {
    let mut used: BTreeSet<String> = BTreeSet::new();
    for service in services.values() {
        match service["networks"]
            .as_object()
            .filter(|networks| !networks.is_empty())
        {
            Some(networks) => used.extend(networks.keys().cloned()),
            None => drop(used.insert("default".to_owned())),
        }
    }
    for key in &used {
        let Some(entry) = parts.networks.get(key) else {
            if key == "default" {
                converted
                    .networks
                    .push(network_body(parts, &json!({}), &parts.prefixed(key)));
            }
            continue;
        };
        match external_name(entry, key) {
            Some(name) if PREDEFINED.contains(&name.as_str()) => {}
            Some(name) => converted.external_networks.push(name),
            None => {
                converted
                    .networks
                    .push(network_body(parts, entry, &parts.network_name(entry, key)))
            }
        }
    }
    Ok(())
}

fn network_body(parts: &Parts<'_>, entry: &Value, name: &str) -> Value {
    let options = entry["driver_opts"].as_object().map(|options| {
        options
            .iter()
            .map(|(key, value)| (key.clone(), scalar_text(value).into()))
            .collect::<Map<String, Value>>()
    });
    let ipam = &entry["ipam"];
    let ipam = if ipam["driver"].as_str().is_some()
        || ipam["config"]
            .as_array()
            .is_some_and(|list| !list.is_empty())
    {
        let configs: Vec<_> = ipam["config"]
            .as_array()
            .into_iter()
            .flatten()
            .map(ipam_config)
            .collect();
        json!({"Driver": ipam["driver"].as_str().unwrap_or_default(), "Options": ipam["options"], "Config": configs})
    } else {
        Value::Null
    };
    let mut body = json!({
        "Driver": entry["driver"].as_str().filter(|driver| !driver.is_empty()).unwrap_or("overlay"),
        "Scope": "",
        "IPAM": ipam,
        "Internal": entry["internal"] == true,
        "Attachable": entry["attachable"] == true,
        "Ingress": false,
        "ConfigOnly": false,
        "ConfigFrom": null,
        "Options": options,
        "Labels": parts.labels(entry),
        "Name": name,
    });
    for (from, to) in [("enable_ipv4", "EnableIPv4"), ("enable_ipv6", "EnableIPv6")] {
        if let Some(value) = entry[from].as_bool() {
            body[to] = value.into();
        }
    }
    body
}

fn ipam_config(config: &Value) -> Value {
    let mut converted = json!({"Subnet": config["subnet"]});
    for (from, to) in [
        ("gateway", "Gateway"),
        ("ip_range", "IPRange"),
        ("aux_addresses", "AuxiliaryAddresses"),
    ] {
        if !config[from].is_null() {
            converted[to] = config[from].clone();
        }
    }
    converted
}
