//! Which networks a new container is to join.

use std::collections::BTreeMap;

use skep_objects::ErrorKind;
use skep_objects::api::container::{HostConfig, NetworkingConfig};
use skep_objects::api::network::{EndpointIpamConfig, EndpointSettings};

use crate::container::networking::endpoint_settings::validate;
use crate::container::shared_namespace;
use crate::error::{EngineError, Result};
use crate::interface::{ManagedContainer, OverlayAttachment};

/// Which networks a container is to join, by name.
pub(super) fn wanted_endpoints(
    host: &HostConfig,
    networking: &NetworkingConfig,
    managed: Option<&ManagedContainer>,
) -> Result<BTreeMap<String, EndpointSettings>> {
    let mut wanted = BTreeMap::new();
    for (name, settings) in networking.endpoints_config.iter().flatten() {
        let name = if name == "default" { "bridge" } else { name };
        let mut settings = settings.clone().unwrap_or_default();
        validate(name, &settings)?;
        if has_generated_mac(&settings) {
            settings.mac_address.clear();
        }
        wanted.insert(name.to_owned(), settings);
    }
    for attachment in managed.iter().flat_map(|managed| &managed.networks) {
        let address = |v4: bool| {
            attachment
                .addresses
                .iter()
                .find(|a| a.contains(':') != v4)
                .cloned()
                .unwrap_or_default()
        };
        let ipam = EndpointIpamConfig {
            ipv4_address: address(true),
            ipv6_address: address(false),
            ..Default::default()
        };
        let settings = EndpointSettings {
            ipam_config: Some(ipam),
            network_id: attachment.network.id.clone(),
            driver_opts: Some(attachment.driver_opts.clone()).filter(|options| !options.is_empty()),
            ..EndpointSettings::default()
        };
        wanted.insert(network_name(attachment), settings);
    }
    let mode = host.network_mode.as_str();
    if shared_namespace(mode).is_some() {
        return if wanted.is_empty() {
            Ok(wanted)
        } else {
            Err(EngineError::refused(
                ErrorKind::InvalidArgument,
                "conflicting options: network settings and the network mode of another container",
            ))
        };
    }
    // A container with explicit networks joins only those.
    if wanted.is_empty() || mode == "host" {
        wanted.entry(mode.to_owned()).or_default();
    }
    Ok(wanted)
}

/// Whether the settings are a copy from a running container, with the MAC address that was made from its IP address.
/// Nobody chose that one, and the next container with that IP address gets it too.
fn has_generated_mac(settings: &EndpointSettings) -> bool {
    let generated = settings.ip_address.parse().map(skep_net::Mac::from_ip);
    generated.is_ok_and(|mac| mac.to_string() == settings.mac_address)
}

pub(super) fn network_name(attachment: &OverlayAttachment) -> String {
    let annotations = attachment.network.annotations();
    annotations.map_or_else(
        || attachment.network.id.clone(),
        |annotations| annotations.name.clone(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_network_mode_is_a_network_to_join() {
        let host = HostConfig {
            network_mode: "web".into(),
            ..HostConfig::default()
        };
        let wanted = wanted_endpoints(&host, &NetworkingConfig::default(), None).unwrap();
        assert_eq!(wanted.keys().collect::<Vec<_>>(), ["web"]);
    }

    #[test]
    fn a_container_is_on_no_other_network_than_those_it_names() {
        let check = |mode: &str, named: &[&str], expect: &[&str]| {
            let host = HostConfig {
                network_mode: mode.into(),
                ..HostConfig::default()
            };
            let named = named.iter().map(|name| ((*name).to_owned(), None));
            let networking = NetworkingConfig {
                endpoints_config: Some(named.collect()),
            };
            let wanted = wanted_endpoints(&host, &networking, None).unwrap();
            assert_eq!(wanted.into_keys().collect::<Vec<_>>(), expect);
        };
        check("bridge", &["n0"], &["n0"]);
        check("bridge", &["default", "n0"], &["bridge", "n0"]);
        check("bridge", &[], &["bridge"]);
        check("host", &["n0"], &["host", "n0"]);
    }

    #[test]
    fn a_task_joins_its_swarm_networks_and_not_the_bridge() {
        let host = HostConfig {
            network_mode: "bridge".into(),
            ..HostConfig::default()
        };
        let network = skep_objects::swarmkit::Network {
            id: "n1".into(),
            ..Default::default()
        };
        let attachment = OverlayAttachment {
            network,
            addresses: vec!["10.0.1.3/24".into()],
            ..Default::default()
        };
        let managed = ManagedContainer {
            networks: vec![attachment],
            ..Default::default()
        };
        let wanted = wanted_endpoints(&host, &NetworkingConfig::default(), Some(&managed)).unwrap();
        assert_eq!(
            wanted["n1"].ipam_config.as_ref().unwrap().ipv4_address,
            "10.0.1.3/24"
        );
        assert_eq!(wanted.len(), 1);
    }
}
