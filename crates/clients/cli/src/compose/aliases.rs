//! Turns `container_name` and `links` into network aliases. What cannot be one stays, and is reported as ignored.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::external_objects::external_name;
use super::limits::Budget;
use crate::error::CliError;

/// A name by which the service `user` wants to reach the service `target`.
struct Alias<'a> {
    key: &'static str,
    user: &'a str,
    target: &'a str,
    name: &'a str,
}

/// Returns the aliases that it has added.
pub(super) fn apply(file: &mut Value, budget: &Budget) -> Result<BTreeSet<String>, CliError> {
    let services = file["services"].as_object().cloned().unwrap_or_default();
    let aliases = requested(&services);
    let owners = owners(&services, &aliases);
    let (mut ignored, mut added) = (BTreeSet::new(), BTreeSet::new());
    for alias in aliases.iter().filter(|it| it.name != it.target) {
        let shared = &networks(file, alias.user) & &networks(file, alias.target);
        // An alias is for the whole network, so with two owners it would lead clients to the wrong service.
        if shared.is_empty() || owners[alias.name].len() > 1 {
            ignored.insert((alias.user, alias.key));
            continue;
        }
        let name = Value::from(alias.name);
        for network in shared {
            budget.spend_on(&name)?;
            match &mut file["services"][alias.target]["networks"][network]["aliases"] {
                Value::Array(list) if list.contains(&name) => continue,
                Value::Array(list) => list.push(name.clone()),
                other => *other = Value::Array(vec![name.clone()]),
            }
            added.insert(alias.name.to_owned());
        }
    }
    for alias in aliases
        .iter()
        .filter(|it| !ignored.contains(&(it.user, it.key)))
    {
        super::ignored_keys::remove(&mut file["services"][alias.user], alias.key);
    }
    Ok(added)
}

fn requested(services: &Map<String, Value>) -> Vec<Alias<'_>> {
    let mut all = Vec::new();
    for (user, service) in services {
        let user = user.as_str();
        let mut add = |key, (target, name)| {
            all.push(Alias {
                key,
                user,
                target,
                name,
            })
        };
        if let Some(name) = service["container_name"].as_str() {
            add("container_name", (user, name));
        }
        for link in texts(&service["links"]) {
            add("links", link.split_once(':').unwrap_or((link, link)));
        }
    }
    all.retain(|it| !it.name.is_empty());
    all
}

/// The services that have or want each name.
fn owners<'a>(
    services: &'a Map<String, Value>,
    aliases: &[Alias<'a>],
) -> BTreeMap<&'a str, BTreeSet<&'a str>> {
    let mut all: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (key, service) in services {
        let networks = service["networks"]
            .as_object()
            .into_iter()
            .flat_map(Map::values);
        for name in networks
            .flat_map(|it| texts(&it["aliases"]))
            .chain([key.as_str()])
        {
            all.entry(name).or_default().insert(key.as_str());
        }
    }
    for alias in aliases {
        all.entry(alias.name).or_default().insert(alias.target);
    }
    all
}

/// The networks of a service that resolve aliases.
fn networks(file: &Value, service: &str) -> BTreeSet<String> {
    let service = &file["services"][service];
    let mut keys: BTreeSet<String> = match &service["networks"] {
        _ if super::joins::of(service).network.is_some() => BTreeSet::new(),
        Value::Object(map) if map.values().any(|it| !it.is_object() && !it.is_null()) => {
            BTreeSet::new()
        }
        Value::Object(map) if !map.is_empty() => map.keys().cloned().collect(),
        Value::Object(_) | Value::Null if service.is_object() => ["default".to_owned()].into(),
        _ => BTreeSet::new(),
    };
    keys.retain(|key| {
        let name = external_name(&file["networks"][key], key);
        !matches!(name.as_deref(), Some("host" | "bridge" | "none"))
    });
    keys
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
}
