//! Rollback of what `docker network connect` and `disconnect` changed since the migration.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};
use skep_objects::reference::is_hex_id;

use super::new_containers::requested_settings;
use crate::error::Result;
use crate::host::Host;
use crate::json::text;

/// Length of the id prefix that dockerd gives a container as an alias.
const SHORT_ID: usize = 12;

#[derive(Debug, PartialEq)]
enum Change {
    Leave(String),
    /// With the requested endpoint settings.
    Join(String, Value),
}

/// Gives a dockerd container the network connections that it had under skep.
pub(super) fn restore(host: &Host, now: &Value) -> Result<()> {
    let id = text(now, "Id");
    let there = host.dockerd.get(&format!("/containers/{id}/json"))?;
    for change in changes(&there, now) {
        let (path, request) = match change {
            Change::Leave(network) => (
                format!("/networks/{network}/disconnect"),
                json!({"Container": id, "Force": true}),
            ),
            Change::Join(network, settings) => (
                format!("/networks/{network}/connect"),
                json!({"Container": id, "EndpointConfig": settings}),
            ),
        };
        host.dockerd.post(&path, &request)?;
    }
    Ok(())
}

/// The changes that turn `there` into `now`. Disconnects come before connects.
fn changes(there: &Value, now: &Value) -> Vec<Change> {
    let id = text(now, "Id");
    let (before, after) = (networks(there), networks(now));
    let is_kept = |name: &str| {
        let (Some(dockers), Some(skeps)) = (before.get(name), after.get(name)) else {
            return false;
        };
        let (old_addresses, old_names) = requested(dockers, id);
        let (addresses, names) = requested(skeps, id);
        // On a swarm's network, dockerd shows an assigned address as if the user had chosen it.
        let network = text(skeps, "NetworkID");
        let is_assigned = addresses.is_empty() && !network.is_empty() && !is_hex_id(network);
        names == old_names && (addresses == old_addresses || is_assigned)
    };
    let left = before.keys().filter(|name| !is_kept(name));
    let joined = after.iter().filter(|(name, _)| !is_kept(name));
    let joined =
        joined.map(|(name, endpoint)| Change::Join(name.clone(), requested_settings(endpoint)));
    left.cloned().map(Change::Leave).chain(joined).collect()
}

/// Networks that can be joined and left.
fn networks(container: &Value) -> Map<String, Value> {
    let networks = container["NetworkSettings"]["Networks"].as_object();
    let mut networks = networks.cloned().unwrap_or_default();
    networks.retain(|name, _| !matches!(name.as_str(), "host" | "none"));
    networks
}

/// The addresses and aliases that the user requested.
fn requested<'v>(endpoint: &'v Value, id: &str) -> (Vec<&'v Value>, BTreeSet<&'v str>) {
    let addresses = endpoint["IPAMConfig"].as_object().into_iter().flatten();
    let addresses = addresses.map(|(_, address)| address);
    let names = endpoint["Aliases"].as_array().into_iter().flatten();
    let names = names.filter_map(Value::as_str);
    let short = id.get(..SHORT_ID).unwrap_or(id);
    (
        addresses.collect(),
        names.filter(|name| *name != short).collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_is_connected_as_it_was_last() {
        let of = |networks: Value| json!({"Id": "0123456789abcdef", "NetworkSettings": {"Networks": networks}});
        let before = of(json!({
            "kept": {"Aliases": ["a", "0123456789ab"], "IPAMConfig": null, "IPAddress": "10.0.0.2"},
            "left": {},
            "overlay": {"IPAMConfig": {"IPv4Address": "10.0.1.7"}},
            "moved": {"IPAMConfig": {"IPv4Address": "10.1.0.2"}},
        }));
        let after = of(json!({
            "kept": {"Aliases": ["a"], "IPAMConfig": {}, "IPAddress": "10.0.0.7"},
            "moved": {"IPAMConfig": {"IPv4Address": "10.1.0.3"}},
            "new": {"Aliases": ["b"]},
            "overlay": {"NetworkID": "tykuakdn1769fl8bzy0tfvbbm"},
        }));
        let found = changes(&before, &after);
        assert_eq!(found.len(), 4, "{found:?}");
        assert_eq!(found[0], Change::Leave("left".to_owned()));
        assert_eq!(found[1], Change::Leave("moved".to_owned()));
        let joined = |change: &Change, expect: &str| match change {
            Change::Join(name, settings) if name == expect => settings.clone(),
            other => panic!("{other:?}"),
        };
        let moved = joined(&found[2], "moved");
        assert_eq!(moved["IPAMConfig"]["IPv4Address"], "10.1.0.3");
        assert_eq!(joined(&found[3], "new")["Aliases"], json!(["b"]));
        assert_eq!(changes(&after, &after), []);
    }
}
