//! The swarm's part of `/networks/*`.

use std::time::Duration;

use skep_engine::Filters;
use skep_objects::api::network as api;
use skep_objects::swarmkit as proto;
use skep_plugin::PluginError;
use skep_plugin::ipam::IpamDriver;
use skep_plugin::network::NetworkDriver;

use super::{Manager, ask, lookup};
use crate::http::Api;
use crate::http::error::{ApiError, Result};
use skep_objects::convert::network;

/// Networks that every host has of its own.
const PREDEFINED: [&str; 4] = ["bridge", "host", "none", "default"];

/// What a node can make of a swarm network without a plugin.
const DRIVERS: [&str; 5] = ["", "overlay", "bridge", "macvlan", "ipvlan"];

const ALLOCATION_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether managers make this network, and not the engine.
pub async fn is_swarm(api: &Api, request: &api::NetworkCreate) -> Result<bool> {
    if request.driver == "overlay" || request.scope == "swarm" || request.ingress {
        return Ok(true);
    }
    let is_local = request.config_only || request.scope == "local" || api.manager().is_err();
    if is_local || DRIVERS.contains(&request.driver.as_str()) {
        return Ok(false);
    }
    // The engine reports the error for an invalid driver.
    let Ok(driver) = NetworkDriver::get(api.engine.plugins(), &request.driver).await else {
        return Ok(false);
    };
    let is_global = driver.is_global().await;
    is_global.map_err(|error| ApiError::new(error.kind(), error.to_string()))
}

/// Marks the swarm's placeholder for a network that exists locally on every host.
const PREDEFINED_LABEL: &str = "com.docker.swarm.predefined";

/// Swarm networks that pass the filters, in the order of their ids; without the placeholders for each host's own
/// networks, which users know by the local ones.
pub async fn list(manager: &Manager, filters: &Filters) -> Result<Vec<api::Network>> {
    let request = proto::ListNetworksRequest::default();
    let networks = ask!(manager, list_networks, request)?.networks;
    let mut rows: Vec<api::Network> = networks
        .iter()
        .map(network::from_network)
        .filter(|network| {
            !network
                .labels
                .as_ref()
                .is_some_and(|labels| labels.contains_key(PREDEFINED_LABEL))
        })
        .filter(|network| matches(filters, network))
        .collect();
    rows.sort_by(|a, b| a.id.cmp(&b.id));
    Ok(rows)
}

fn matches(filters: &Filters, network: &api::Network) -> bool {
    let predefined = PREDEFINED.contains(&network.name.as_str());
    let kind = if predefined { "builtin" } else { "custom" };
    let labels = network.labels.clone().unwrap_or_default();
    // Managers cannot tell from here whether a swarm network is unused.
    filters
        .get("dangling")
        .all(|wanted| matches!(wanted, "0" | "false"))
        && filters.exact("driver", &network.driver)
        && filters.pattern("name", &network.name)
        && filters.pattern("id", &network.id)
        && filters.exact("scope", &network.scope)
        && filters.exact("type", kind)
        && filters.labels("label", &labels)
}

/// Rejects settings that are invalid for a swarm network, on any node.
pub async fn check(api: &Api, request: &api::NetworkCreate) -> Result<()> {
    let forbidden = |text: String| Err(ApiError::new(skep_objects::ErrorKind::NotAllowed, text));
    let (name, driver) = (&request.name, &request.driver);
    if PREDEFINED.contains(&name.as_str()) {
        return forbidden(format!(
            "operation is not permitted on predefined {name} network"
        ));
    }
    let (plugins, unknown) = (api.engine.plugins(), |name: &str, error: PluginError| {
        let text = format!("could not resolve driver {name} in registry: {error}");
        ApiError::new(error.kind(), text)
    });
    let is_by_plugin = !DRIVERS.contains(&driver.as_str());
    if is_by_plugin {
        let found = NetworkDriver::get(plugins, driver).await;
        found.map_err(|error| unknown(driver, error))?;
    }
    match request.ipam.as_ref().map_or("", |ipam| &ipam.driver) {
        "" | "default" => {}
        // The network's plugin gives out the addresses.
        "null" if is_by_plugin => {}
        name => {
            let found = IpamDriver::get(plugins, name).await;
            found.map_err(|error| unknown(name, error))?;
        }
    }
    if request.ingress && driver != "overlay" {
        return forbidden("Ingress network can only be global scope network".to_owned());
    }
    let option = request.options.as_ref();
    let option = option.and_then(|options| options.get("com.docker.network.enable_ipv4"));
    let is_off = option.is_some_and(|value| {
        matches!(
            value.as_str(),
            "0" | "f" | "F" | "false" | "False" | "FALSE"
        )
    });
    if request.enable_ipv4.map_or(is_off, |enabled| !enabled) {
        return Err(ApiError::invalid(
            "IPv4 cannot be disabled in a Swarm scoped network",
        ));
    }
    Ok(())
}

/// Makes a swarm network. One that its plugin fails to allocate is removed again.
pub async fn create(
    api: &Api,
    manager: &Manager,
    request: api::NetworkCreate,
) -> Result<api::NetworkCreateResponse> {
    let is_by_plugin = !DRIVERS.contains(&request.driver.as_str());
    let spec = Some(network::to_spec(request));
    let created = ask!(
        manager,
        create_network,
        proto::CreateNetworkRequest { spec }
    )?
    .network;
    let id = created.unwrap_or_default().id;
    let mut warning = String::new();
    if is_by_plugin {
        match tokio::time::timeout(ALLOCATION_TIMEOUT, allocation(api, &id)).await {
            Ok(Some(Ok(()))) => {}
            Ok(Some(Err(problem))) => {
                remove(manager, &id).await?;
                return Err(ApiError::internal(format!(
                    "the leader failed to allocate the network: {problem}"
                )));
            }
            Ok(None) | Err(_) => {
                "the plugin has not allocated the network yet".clone_into(&mut warning)
            }
        }
    }
    Ok(api::NetworkCreateResponse { id, warning })
}

/// Waits for the answer of a network's plugin on the leader.
async fn allocation(api: &Api, id: &str) -> Option<std::result::Result<(), String>> {
    let mut watch = api.swarm.watch_store()?;
    loop {
        if let Some(answer) = skep_manager::plugin_allocation(watch.view(), id) {
            return Some(answer);
        }
        watch.recv_commit().await?;
    }
}

/// Removes the swarm's networks that nothing uses, but for that of the mesh; their names.
pub async fn prune(manager: &Manager, filters: &Filters) -> Result<Vec<String>> {
    let is_meant = skep_engine::network::prunable(filters)?;
    let mut removed = Vec::new();
    for network in list(manager, &Filters::default()).await? {
        let labels = network.labels.unwrap_or_default();
        if network.ingress || !is_meant(&network.created, &labels) {
            continue;
        }
        // Only the managers know whether one is in use.
        match remove(manager, &network.id).await {
            Ok(()) => removed.push(network.name),
            Err(error) => {
                tracing::debug!(network.name = %network.name, error = %error.message, "network is in use or cannot be removed");
            }
        }
    }
    Ok(removed)
}

/// Removes a swarm network.
pub async fn remove(manager: &Manager, id: &str) -> Result<()> {
    let request = proto::RemoveNetworkRequest {
        network_id: id.to_owned(),
        ..Default::default()
    };
    ask!(manager, remove_network, request)?;
    Ok(())
}

/// The swarm network of exactly this name. Ids that begin with it do not matter.
pub async fn named(manager: &Manager, name: &str) -> Result<Option<api::Network>> {
    let request = proto::ListNetworksRequest {
        filters: Some(proto::list_networks_request::Filters {
            names: vec![name.to_owned()],
            ..Default::default()
        }),
        ..Default::default()
    };
    let found = ask!(manager, list_networks, request)?.networks;
    Ok(found
        .iter()
        .map(network::from_network)
        .find(|it| it.name == name))
}

/// A swarm network by id, name or id prefix; none if it does not exist.
pub async fn find(manager: &Manager, reference: &str) -> Result<Option<api::Network>> {
    match lookup::network(manager, reference).await {
        Ok(found) => Ok(Some(network::from_network(&found))),
        Err(error) if error.status == http::StatusCode::NOT_FOUND => Ok(None),
        Err(error) => Err(error),
    }
}

/// Names of networks in a service's spec become ids. A local network is refused by name.
pub async fn to_ids(
    api: &Api,
    manager: &Manager,
    networks: &mut [proto::NetworkAttachmentConfig],
) -> Result<()> {
    for wanted in networks {
        let missing = match lookup::network(manager, &wanted.target).await {
            Ok(found) => {
                wanted.target = found.id;
                continue;
            }
            Err(missing) => missing,
        };
        let Ok(local) = api.engine.networks().inspect(&wanted.target, false).await else {
            return Err(missing);
        };
        if PREDEFINED.contains(&local.name.as_str()) {
            let found = lookup::network(manager, &local.name).await.map_err(|_| {
                let text = "could not find the corresponding predefined swarm network";
                ApiError::not_found(format!("{text}: {}", missing.message))
            })?;
            wanted.target = found.id;
            continue;
        }
        // The swarm has removed it, and this node keeps its part until its last task has ended.
        if local.scope == "swarm" {
            return Err(missing);
        }
        let text = format!(
            "The network {} cannot be used with services. It exists only on this host: create one with the driver overlay.",
            local.name
        );
        return Err(ApiError::new(skep_objects::ErrorKind::NotAllowed, text));
    }
    Ok(())
}
