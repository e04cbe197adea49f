//! Converts the managers' description of a network to this host's record and to the specification for
//! the kernel.

use skep_net::{OverlaySpec, OverlaySubnet};
use skep_objects::api::container::StringMap;
use skep_objects::api::network as api;
use skep_objects::swarmkit;

use super::record::NetworkRecord;
use crate::error::{EngineError, Result};

/// Option of an overlay network: its VXLAN numbers, one a subnet.
const VXLAN_IDS: &str = "com.docker.network.driver.overlay.vxlanid_list";

/// What a host is to make for a swarm network of its own kind.
pub(super) fn local_part(network: &swarmkit::Network) -> api::NetworkCreate {
    let spec = network.spec.clone().unwrap_or_default();
    let annotations = spec.annotations.unwrap_or_default();
    let driver = spec.driver_config.unwrap_or_default();
    let config_from = spec.config_from.map(|from| {
        let swarmkit::network_spec::ConfigFrom::Network(network) = from;
        api::ConfigReference { network }
    });
    // Docker's own addresses of such a network are those of each host's configuration.
    let by_plugin = |ipam: &swarmkit::IpamOptions| !matches!(ipam_driver(ipam), "" | "default");
    api::NetworkCreate {
        ipam: spec.ipam.filter(by_plugin).as_ref().map(ipam),
        name: annotations.name,
        driver: driver.name,
        internal: spec.internal,
        attachable: spec.attachable,
        enable_ipv6: Some(spec.ipv6_enabled),
        config_from,
        options: Some(driver.options),
        labels: Some(annotations.labels),
        ..api::NetworkCreate::default()
    }
}

/// The managers' description as a record.
pub(super) fn record(network: &swarmkit::Network) -> Result<NetworkRecord> {
    let missing = || EngineError::invalid(format!("network {} has no specification", network.id));
    let spec = network.spec.as_ref().ok_or_else(missing)?;
    let annotations = spec.annotations.clone().unwrap_or_default();
    let driver = network
        .driver_state
        .as_ref()
        .or(spec.driver_config.as_ref());
    let created = network
        .meta
        .as_ref()
        .and_then(|meta| meta.created_at.as_ref());
    Ok(NetworkRecord {
        id: network.id.clone(),
        name: annotations.name,
        created: skep_objects::api::encode::timestamp(created),
        driver: driver.map_or_else(|| "overlay".to_owned(), |driver| driver.name.clone()),
        enable_ipv6: spec.ipv6_enabled,
        internal: spec.internal,
        attachable: spec.attachable,
        ingress: spec.ingress,
        ipam: ipam(&network.ipam.clone().unwrap_or_default()),
        options: Some(
            driver
                .map(|driver| driver.options.clone())
                .unwrap_or_default(),
        ),
        labels: Some(annotations.labels),
        swarm: true,
        ..NetworkRecord::default()
    })
}

fn ipam_driver(ipam: &swarmkit::IpamOptions) -> &str {
    ipam.driver.as_ref().map_or("", |driver| &driver.name)
}

fn ipam(ipam: &swarmkit::IpamOptions) -> api::Ipam {
    let filled = |map: &StringMap| Some(map.clone()).filter(|map| !map.is_empty());
    let config = |config: &swarmkit::IpamConfig| api::IpamConfig {
        subnet: config.subnet.clone(),
        ip_range: config.range.clone(),
        gateway: config.gateway.clone(),
        aux_address: filled(&config.reserved),
    };
    let driver = ipam.driver.as_ref();
    api::Ipam {
        driver: match ipam_driver(ipam) {
            "" => "default".to_owned(),
            name => name.to_owned(),
        },
        options: driver.and_then(|driver| filled(&driver.options)),
        config: Some(ipam.configs.iter().map(config).collect()),
    }
}

pub(super) fn overlay(record: &NetworkRecord) -> OverlaySpec {
    let numbers: Vec<u32> = record
        .option(VXLAN_IDS)
        .unwrap_or_default()
        .split(',')
        .filter_map(|n| n.trim().parse().ok())
        .collect();
    let subnets = record.subnets().into_iter().enumerate();
    OverlaySpec {
        network_id: record.id.clone(),
        name: record.name.clone(),
        subnets: subnets
            .map(|(at, subnet)| OverlaySubnet {
                subnet: subnet.subnet,
                vni: numbers.get(at).or(numbers.last()).copied().unwrap_or(0),
            })
            .collect(),
        underlay_mtu: record.mtu(),
        encrypted: record
            .option("encrypted")
            .is_some_and(|value| value != "false"),
        ingress: record.ingress,
        internal: record.internal,
    }
}
