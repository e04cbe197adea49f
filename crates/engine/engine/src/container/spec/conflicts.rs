//! Refuses options of a request that exclude each other, with Docker's texts. This runs before the
//! image's settings are merged, because ports that an image exposes conflict with nothing.

use skep_objects::api::container::{Config, HostConfig};

use crate::container::shared_namespace;
use crate::error::{EngineError, Result};

/// Rejects settings that conflict with the requested namespace modes.
pub(in crate::container) fn check(config: &Config, host: &HostConfig) -> Result<()> {
    let found = uts(config, host).or_else(|| network_of_another(config, host));
    match found {
        Some(text) => Err(EngineError::invalid(format!("conflicting options: {text}"))),
        None => Ok(()),
    }
}

fn uts(config: &Config, host: &HostConfig) -> Option<String> {
    if host.uts_mode != "host" {
        return None;
    }
    let names = [
        (&config.hostname, "hostname"),
        (&config.domainname, "domainname"),
    ];
    let (_, what) = names.iter().find(|(name, _)| !name.is_empty())?;
    Some(format!("{what} and the UTS mode"))
}

fn network_of_another(config: &Config, host: &HostConfig) -> Option<String> {
    shared_namespace(&host.network_mode)?;
    fn any<T>(list: Option<&Vec<T>>) -> bool {
        list.is_some_and(|list| !list.is_empty())
    }
    let ports = host.port_bindings.as_ref();
    let publishes = host.publish_all_ports || ports.is_some_and(|ports| !ports.is_empty());
    let exposed = config.exposed_ports.as_ref();
    let found = [
        (!config.hostname.is_empty(), "hostname and the network mode"),
        (
            !config.domainname.is_empty(),
            "domainname and the network mode",
        ),
        (
            any(host.links.as_ref()),
            "container type network can't be used with links",
        ),
        (any(host.dns.as_ref()), "dns and the network mode"),
        (
            any(host.dns_search.as_ref()),
            "dns-search and the network mode",
        ),
        (
            any(host.dns_options.as_ref()),
            "dns-option and the network mode",
        ),
        (
            any(host.extra_hosts.as_ref()),
            "custom host-to-IP mapping and the network mode",
        ),
        (
            publishes,
            "port publishing and the container type network mode",
        ),
        (
            exposed.is_some_and(|ports| !ports.is_empty()),
            "port exposing and the container type network mode",
        ),
    ];
    let (_, text) = found.iter().find(|(given, _)| *given)?;
    Some((*text).to_owned())
}
