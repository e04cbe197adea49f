//! Checks what users ask for at one network.

use std::net::IpAddr;

use skep_objects::api::network::EndpointSettings;

use crate::error::{EngineError, Result};

/// Refuses endpoint settings that this network does not support, with Docker's texts.
pub(in crate::container) fn validate(network: &str, wanted: &EndpointSettings) -> Result<()> {
    let ipam = wanted.ipam_config.clone().unwrap_or_default();
    let mut errors = Vec::new();
    let is_user_defined = !matches!(network, "bridge" | "host" | "none" | "default");
    let has_address = !ipam.ipv4_address.is_empty() || !ipam.ipv6_address.is_empty();
    if has_address && !is_user_defined {
        errors.push(
            "user specified IP address is supported on user defined networks only".to_owned(),
        );
    }
    if !is_user_defined
        && wanted
            .aliases
            .as_ref()
            .is_some_and(|aliases| !aliases.is_empty())
    {
        errors.push(
            "network-scoped alias is supported only for containers in user defined networks"
                .to_owned(),
        );
    }
    let bare = |text: &str| text.split('/').next().unwrap_or_default().to_owned();
    let (v4, v6) = (bare(&ipam.ipv4_address), bare(&ipam.ipv6_address));
    if !v4.is_empty() && v4.parse::<std::net::Ipv4Addr>().is_err() {
        errors.push(format!("invalid IPv4 address: {v4}"));
    }
    if !v6.is_empty() && v6.parse::<std::net::Ipv6Addr>().is_err() {
        errors.push(format!("invalid IPv6 address: {v6}"));
    }
    for ip in &ipam.link_local_ips {
        if ip.parse::<IpAddr>().is_err() {
            errors.push(format!("invalid link-local IP address: {ip}"));
        }
    }
    if !wanted.mac_address.is_empty() && wanted.mac_address.parse::<skep_net::Mac>().is_err() {
        errors.push(format!("invalid MAC address: {}", wanted.mac_address));
    }
    if errors.is_empty() {
        return Ok(());
    }
    let list = match &errors[..] {
        [one] => one.clone(),
        several => format!("* {}", several.join("\n* ")),
    };
    Err(EngineError::invalid(format!(
        "invalid config for network {network}: invalid endpoint settings:\n{list}"
    )))
}
