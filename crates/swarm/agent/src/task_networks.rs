//! What kind of networks a task is on, as far as dockerd's gossip is concerned. Pure.

use std::net::Ipv4Addr;

use skep_objects::swarmkit::{Driver, Network, NetworkAttachment, Task};

/// The ids of a task's networks that are always in the gossip.
pub(crate) fn plain_overlays(task: &Task) -> Vec<&str> {
    let attachments = task.networks.iter().filter(|it| ipv4(it).is_some());
    let networks = attachments.filter_map(|it| it.network.as_deref());
    let plain = networks.filter(|it| is_overlay(it) && !is_encrypted(it));
    plain.map(|network| network.id.as_str()).collect()
}

fn driver(network: &Network) -> Option<&Driver> {
    let spec = network.spec.as_ref();
    let given = spec.and_then(|spec| spec.driver_config.as_ref());
    network.driver_state.as_ref().or(given)
}

pub(crate) fn is_overlay(network: &Network) -> bool {
    driver(network).is_none_or(|driver| matches!(driver.name.as_str(), "" | "overlay"))
}

pub(crate) fn is_encrypted(network: &Network) -> bool {
    let encrypted = driver(network).and_then(|driver| driver.options.get("encrypted"));
    encrypted.is_some_and(|value| value != "false")
}

/// The IPv4 address with and without the length of its prefix. dockerd's tables have no others.
pub(crate) fn ipv4(attachment: &NetworkAttachment) -> Option<(&str, Ipv4Addr)> {
    let mut addresses = attachment.addresses.iter();
    addresses.find_map(|address| Some((address.as_str(), without_prefix(address).parse().ok()?)))
}

pub(crate) fn without_prefix(address: &str) -> &str {
    address.split('/').next().unwrap_or_default()
}
