//! Finds services that depend on a static address. Tasks get their addresses from the swarm.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

/// The problem and its remedy, if a service has no name server besides static addresses of the file's services.
pub(super) fn unreachable_dns(file: &Value) -> Option<String> {
    let owners = owners(file);
    file["services"].as_object()?.iter().find_map(|(name, service)| {
        let servers = service["dns"].as_array()?.iter();
        let servers: Option<Vec<_>> = servers.map(|it| owners.get_key_value(it.as_str()?)).collect();
        let (address, owner) = servers?.pop()?;
        Some(format!(
            "service {name} cannot resolve external names: its DNS server {address} is the static address of {owner}, \
             and swarm services have no static addresses. Remove dns, so that the node's DNS servers are used"
        ))
    })
}

/// A warning for each service that may connect to a static address.
pub(super) fn warnings(file: &Value) -> Vec<String> {
    let owners = owners(file);
    let services = file["services"].as_object().filter(|_| !owners.is_empty());
    let warning = |(name, service): (&String, &Value)| {
        let keys = ["environment", "command", "entrypoint", "extra_hosts"];
        let text = keys.map(|key| service[key].to_string()).join(" ");
        let v4 = text.split(|it: char| !it.is_ascii_digit() && it != '.');
        let v6 = text.split(|it: char| !it.is_ascii_hexdigit() && it != ':');
        let (address, owner) = v4.chain(v6).find_map(|it| owners.get_key_value(it))?;
        Some(format!(
            "WARNING: service {name} uses {address}, but swarm services have no static addresses. Use the name {owner}."
        ))
    };
    services.into_iter().flatten().filter_map(warning).collect()
}

/// Services by their static addresses.
fn owners(file: &Value) -> BTreeMap<String, &str> {
    let mut all = BTreeMap::new();
    for (name, service) in file["services"].as_object().into_iter().flatten() {
        for network in service["networks"]
            .as_object()
            .into_iter()
            .flat_map(Map::values)
        {
            let addresses = ["ipv4_address", "ipv6_address"].map(|key| network[key].as_str());
            let addresses = addresses.into_iter().flatten().filter(|it| !it.is_empty());
            all.extend(addresses.map(|it| (it.to_owned(), name.as_str())));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_service_without_another_name_server_certainly_fails() {
        for (user, expected) in [
            (json!({"dns": ["192.0.2.5"]}), (true, 0)),
            (json!({"dns": ["192.0.2.5", "192.0.2.1"]}), (false, 0)),
            (json!({"environment": {"A": "192.0.2.5:53"}}), (false, 1)),
            (json!({"dns": [], "command": ["192.0.2.50"]}), (false, 0)),
        ] {
            let owner = json!({"networks": {"n": {"ipv4_address": "192.0.2.5"}}});
            let file = json!({"services": {"a": user, "b": owner}});
            let found = (unreachable_dns(&file).is_some(), warnings(&file).len());
            assert_eq!(found, expected, "{file}");
        }
    }
}
