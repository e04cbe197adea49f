//! Migrates local networks as new records with the same ids and subnets. Their kernel interfaces are re-created.

use std::fs;
use std::path::PathBuf;

use serde_json::Value;
use skep_engine::adopted::AdoptedNetwork;
use skep_files::FileError;
use skep_objects::api::network::Network;

use super::gateways;
use crate::error::{AdoptError, Result};
use crate::host::{Api, Host};
use crate::journal::Step;

/// The three that every host has.
pub(super) const PREDEFINED: [&str; 3] = ["bridge", "host", "none"];
/// Drivers of dockerd's whose networks skep can make.
const DRIVERS: [&str; 5] = ["bridge", "macvlan", "ipvlan", "host", "null"];
/// The bridge by which a swarm's containers reach the outside. An engine creates it unless the user has.
pub(super) const GATEWAY: &str = "docker_gwbridge";

/// dockerd's networks on this host, without those of the swarm.
pub(super) fn all(host: &Host) -> Result<Vec<Network>> {
    let mut all = local_networks(&host.dockerd)?;
    gateways::complete(&host.docker, &mut all)?;
    Ok(all)
}

/// The same of either engine, as its API lists them.
pub(crate) fn local_networks(engine: &Api) -> Result<Vec<Network>> {
    let request = "/networks";
    let answer = engine.get(request)?;
    let mut all = Vec::new();
    for mut network in answer.as_array().into_iter().flatten().cloned() {
        // Older daemons know no networks without IPv4.
        if network["EnableIPv4"].is_null() {
            network["EnableIPv4"] = Value::Bool(true);
        }
        let network = serde_json::from_value(network);
        let network: Network = network.map_err(|error| AdoptError::Api {
            request: request.to_owned(),
            why: error.to_string(),
        })?;
        if network.scope == "local" {
            all.push(network);
        }
    }
    Ok(all)
}

pub(super) fn is_known(network: &Network) -> bool {
    DRIVERS.contains(&network.driver.as_str())
}

/// One of the three that every host has.
pub(super) fn is_predefined(network: &Network) -> bool {
    PREDEFINED.contains(&network.name.as_str())
}

/// Interfaces that dockerd made for its bridges.
pub(crate) fn bridges(networks: &[Network]) -> Vec<String> {
    let of = |network: &Network| {
        let options = network.options.iter().flatten();
        let mut named = options.filter(|(key, _)| *key == "com.docker.network.bridge.name");
        let id = network.id.get(..12).unwrap_or(&network.id);
        named
            .next()
            .map_or_else(|| format!("br-{id}"), |(_, name)| name.clone())
    };
    let bridges = networks.iter().filter(|it| it.driver == "bridge");
    let mut names: Vec<String> = bridges.map(of).chain([GATEWAY.to_owned()]).collect();
    names.sort();
    names.dedup();
    names
}

/// The steps that write all network records. The predefined networks replace skep's, unless skep already has
/// containers.
pub(super) fn steps(host: &Host, networks: &[Network], is_new_here: bool) -> Result<Vec<Step>> {
    let mut steps = Vec::new();
    if is_new_here {
        for (name, path) in predefined_here(host)? {
            let is_replaced = networks.iter().any(|network| network.name == name);
            let file = path.file_name().unwrap_or_default().to_owned();
            if is_replaced {
                steps.push(Step::Rename {
                    from: path,
                    to: host.adoption().join("networks").join(file),
                });
            }
        }
    }
    for network in networks.iter().filter(|network| is_known(network)) {
        if !is_new_here && is_predefined(network) {
            continue;
        }
        let adopted = AdoptedNetwork {
            network: Network {
                containers: None,
                ..network.clone()
            },
            ..AdoptedNetwork::default()
        };
        let record = adopted.record()?;
        steps.push(Step::write(
            host.skep.join(record.path),
            record.text,
            0o644,
        )?);
    }
    Ok(steps)
}

/// skep's own records of the networks that every host has.
fn predefined_here(host: &Host) -> Result<Vec<(String, PathBuf)>> {
    let folder = host.skep.join("networks");
    let mut found = Vec::new();
    for entry in fs::read_dir(&folder).into_iter().flatten().flatten() {
        let path = entry.path();
        let text = fs::read(&path).map_err(FileError::on("read", &path))?;
        let record: Value = serde_json::from_slice(&text).unwrap_or_default();
        let name = record["name"].as_str().unwrap_or_default();
        if PREDEFINED.contains(&name) {
            found.push((name.to_owned(), path));
        }
    }
    Ok(found)
}
