//! The networks of a task in the request for its container.

use std::collections::BTreeMap;

use skep_engine::OverlayAttachment;
use skep_objects::api::container as api;
use skep_objects::api::network::{EndpointIpamConfig, EndpointSettings};
use skep_objects::swarmkit::{Network, Task};
use skep_objects::{COMPOSE_LABEL, go_bool};

use super::{is_node_local, some, some_map};

fn network_name(network: &Network) -> &str {
    let annotations = network.annotations();
    annotations.map_or(&network.id, |a| &a.name)
}

/// The overlay networks. The service's aliases are left out, because they belong to the service's
/// address, not to the task's.
pub(super) fn overlay_networks(task: &Task) -> Vec<OverlayAttachment> {
    let mut out = Vec::new();
    for attachment in &task.networks {
        let Some(network) = attachment.network.as_ref().filter(|n| !is_node_local(n)) else {
            continue;
        };
        out.push(OverlayAttachment {
            network: Network::clone(network),
            addresses: attachment.addresses.clone(),
            driver_opts: attachment.driver_attachment_opts.clone(),
        });
    }
    out
}

/// Extra hosts, as `name:IP`. A server of a Compose project may listen on its service's name, which DNS would answer with
/// the service's address. Only the first replica gets them, because a service with more is not written for one host.
pub(super) fn own_names(task: &Task) -> Vec<String> {
    let labels = task.service_annotations.as_ref().map(|own| &own.labels);
    let label = labels.and_then(|labels| go_bool::parse(labels.get(COMPOSE_LABEL)?));
    if label != Some(true) || task.slot != 1 || task.job_iteration.is_some() {
        return Vec::new();
    }
    let mut addresses = BTreeMap::new();
    for attachment in &task.networks {
        let address = attachment.addresses.first();
        if let Some((address, _)) = address.and_then(|address| address.split_once('/')) {
            for alias in &attachment.aliases {
                addresses.entry(alias).or_insert(address);
            }
        }
    }
    let lines = addresses.iter();
    lines
        .map(|(name, address)| format!("{name}:{address}"))
        .collect()
}

/// The network mode. `host` and `none` are modes; other networks are endpoints.
pub(super) fn network_mode(task: &Task) -> String {
    let mut local = task
        .networks
        .iter()
        .filter_map(|a| a.network.as_ref())
        .filter(|n| is_node_local(n));
    match local.next().map(|network| network_name(network)) {
        Some(name) => name.to_owned(),
        None => "default".to_owned(),
    }
}

pub(super) fn local_networks(task: &Task) -> api::NetworkingConfig {
    let mut endpoints = BTreeMap::new();
    for attachment in &task.networks {
        let Some(network) = attachment.network.as_ref().filter(|n| is_node_local(n)) else {
            continue;
        };
        let address = |is_v6: bool| {
            let bare = attachment
                .addresses
                .iter()
                .filter_map(|a| a.split('/').next());
            bare.filter(|a| a.contains(':') == is_v6)
                .map(str::to_owned)
                .next()
                .unwrap_or_default()
        };
        let ipam = EndpointIpamConfig {
            ipv4_address: address(false),
            ipv6_address: address(true),
            ..Default::default()
        };
        let settings = EndpointSettings {
            ipam_config: (!ipam.is_empty()).then_some(ipam),
            aliases: some(attachment.aliases.clone()),
            ..Default::default()
        };
        endpoints.insert(network_name(network).to_owned(), Some(settings));
    }
    api::NetworkingConfig {
        endpoints_config: some_map(endpoints),
    }
}
