//! Ports: exposed, asked for, published.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::IpAddr;

use skep_net::{OpenPort, PortMapping, Protocol, PublishedPort, Reach};
use skep_objects::api::container::{Config, HostConfig, Nothing, Port, PortBinding, PortMap};

use crate::error::{EngineError, Result};
use crate::network::Publishing;
use crate::record::{Record, RunState};

/// `80/tcp` as number and protocol.
pub(crate) fn parse(text: &str) -> Result<(u16, Protocol)> {
    let (number, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let protocol = match protocol.to_ascii_lowercase().as_str() {
        "tcp" => Protocol::Tcp,
        "udp" => Protocol::Udp,
        "sctp" => Protocol::Sctp,
        other => {
            return Err(EngineError::invalid(format!(
                "invalid port specification: \"{text}\": invalid protocol '{other}'"
            )));
        }
    };
    match number.parse::<u16>() {
        Ok(number) => Ok((number, protocol)),
        Err(_) => Err(EngineError::invalid(format!(
            "invalid port specification: \"{text}\""
        ))),
    }
}

/// The single ports of `80/tcp` or of a range, `7000-7001/udp`.
fn each(text: &str) -> Result<Vec<String>> {
    let (numbers, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    if !numbers.contains('-') {
        return parse(text).map(|_| vec![text.to_owned()]);
    }
    let (first, last) = range(numbers)?;
    let single = |number| format!("{number}/{protocol}");
    parse(&single(first))?;
    Ok((first..=last).map(single).collect())
}

/// The ports that are exposed, one by one.
pub(crate) fn exposed(config: &Config) -> impl Iterator<Item = String> + '_ {
    let ports = config.exposed_ports.iter().flat_map(BTreeMap::keys);
    ports.filter_map(|port| each(port).ok()).flatten()
}

/// `8080` or `8000-8010`; empty is any.
fn range(text: &str) -> Result<(u16, u16)> {
    if text.is_empty() {
        return Ok((0, 0));
    }
    let bad = || EngineError::invalid(format!("invalid port specification: \"{text}\""));
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let (first, last): (u16, u16) = (
        first.parse().map_err(|_| bad())?,
        last.parse().map_err(|_| bad())?,
    );
    if last < first {
        Err(bad())
    } else {
        Ok((first, last))
    }
}

/// Rejects invalid ports.
pub(crate) fn validate(config: &Config, host: &HostConfig) -> Result<()> {
    for port in config.exposed_ports.iter().flat_map(BTreeMap::keys) {
        each(port)?;
    }
    for (port, bindings) in host.port_bindings.iter().flatten() {
        parse(port)?;
        for binding in bindings.iter().flatten() {
            range(&binding.host_port)?;
            let host_ip = binding.host_ip.as_str();
            match host_ip.parse::<IpAddr>() {
                Err(_) if !host_ip.is_empty() => {
                    return Err(EngineError::invalid(format!(
                        "invalid IP address {host_ip}"
                    )));
                }
                _ => {}
            }
        }
    }
    Ok(())
}

/// A port that is published is exposed too.
pub(crate) fn expose_published(config: &mut Config, host: &HostConfig) {
    for port in host.port_bindings.iter().flat_map(BTreeMap::keys) {
        config
            .exposed_ports
            .get_or_insert_default()
            .entry(port.clone())
            .or_insert(Nothing {});
    }
}

/// The ports that are to be published, with where.
fn wanted(config: &Config, host: &HostConfig) -> Vec<(String, PortBinding)> {
    let mut wanted: Vec<(String, PortBinding)> = Vec::new();
    for (port, bindings) in host.port_bindings.iter().flatten() {
        match bindings.as_deref() {
            None | Some([]) => wanted.push((port.clone(), PortBinding::default())),
            Some(bindings) => wanted.extend(
                bindings
                    .iter()
                    .map(|binding| (port.clone(), binding.clone())),
            ),
        }
    }
    if host.publish_all_ports {
        let bound: Vec<String> = wanted.iter().map(|(port, _)| port.clone()).collect();
        let free = exposed(config).filter(|port| !bound.contains(port));
        wanted.extend(free.map(|port| (port, PortBinding::default())));
    }
    wanted
}

/// The ports that are reached by the container's own addresses.
pub(crate) fn open(
    config: &Config,
    host: &HostConfig,
    container_ips: &[IpAddr],
    publishing: &Publishing,
) -> Result<Vec<OpenPort>> {
    let mut open = Vec::new();
    for (port, _) in wanted(config, host) {
        let (container_port, protocol) = parse(&port)?;
        for container_ip in container_ips.iter().copied() {
            let to = if publishing.direct || publishing.is_routed(container_ip) {
                Reach::Anybody
            } else if publishing.trusts {
                Reach::Trusted
            } else {
                continue;
            };
            open.push(OpenPort {
                protocol,
                container_ip,
                container_port,
                to,
            });
        }
    }
    open.sort_unstable();
    open.dedup();
    Ok(open)
}

/// What skep-net is to publish for a container with these addresses.
pub(crate) fn mappings(
    config: &Config,
    host: &HostConfig,
    container_ips: &[IpAddr],
    publishing: &Publishing,
) -> Result<Vec<PortMapping>> {
    let translated: Vec<IpAddr> = container_ips
        .iter()
        .copied()
        .filter(|ip| !publishing.is_routed(*ip))
        .collect();
    if translated.is_empty() {
        return Ok(Vec::new());
    }
    // A family that is routed is not relayed to either.
    let relay = publishing.relay && translated.len() == container_ips.len();
    // A request for an address of a routed family gets the port there without translation.
    let is_routed = |binding: &PortBinding| {
        let ip: Option<IpAddr> = binding.host_ip.parse().ok();
        ip.is_some_and(|ip| publishing.is_routed(ip))
    };
    let mut wanted = wanted(config, host);
    // Explicit host ports are bound first, because automatically chosen ones could take them.
    wanted.sort_by_key(|(_, binding)| match range(&binding.host_port) {
        Ok((0, _)) | Err(_) => u16::MAX,
        Ok((first, last)) => last - first,
    });
    wanted
        .into_iter()
        .filter(|(_, binding)| !is_routed(binding))
        .map(|(port, binding)| {
            let (container_port, protocol) = parse(&port)?;
            let (host_port, host_port_end) = range(&binding.host_port)?;
            let host_ip = binding
                .host_ip
                .parse::<IpAddr>()
                .ok()
                .filter(|ip| !ip.is_unspecified() || ip.is_ipv6());
            // 0.0.0.0 is not every address: it is every IPv4 address.
            let host_ip = if binding.host_ip.is_empty() {
                publishing.host_ip
            } else if binding.host_ip == "0.0.0.0" {
                binding.host_ip.parse().ok()
            } else {
                host_ip
            };
            let may_relay = relay && protocol != Protocol::Sctp;
            if let Some(ip) = host_ip.filter(|_| !may_relay) {
                check_translatable(&port, ip, &translated)?;
            }
            Ok(PortMapping {
                protocol,
                host_ip,
                host_port,
                host_port_end,
                container_ips: translated.clone(),
                relay,
                container_port,
            })
        })
        .collect()
}

/// Refuses a port that the kernel cannot translate, where nothing else serves it.
fn check_translatable(port: &str, host_ip: IpAddr, container_ips: &[IpAddr]) -> Result<()> {
    let reason = if host_ip.is_ipv6() && host_ip.is_loopback() {
        "the kernel does not translate it".to_owned()
    } else if container_ips
        .iter()
        .all(|own| own.is_ipv4() != host_ip.is_ipv4())
    {
        let family = if host_ip.is_ipv4() { "IPv4" } else { "IPv6" };
        format!("the container has no {family} address on its network")
    } else {
        return Ok(());
    };
    Err(EngineError::invalid(format!(
        "cannot publish port {port} on {host_ip}: {reason}, and nothing relays it \
         (SCTP, --userland-proxy=false or a routed network)"
    )))
}

/// Exposed ports with where they are published, as `inspect` shows them.
pub(crate) fn port_map(config: &Config, published: &[PublishedPort]) -> PortMap {
    let mut map: PortMap = exposed(config).map(|port| (port, None)).collect();
    for port in published {
        let key = format!("{}/{}", port.container_port, port.protocol);
        let binding = PortBinding {
            host_ip: port.host_ip.to_string(),
            host_port: port.host_port.to_string(),
        };
        map.entry(key)
            .or_default()
            .get_or_insert_default()
            .push(binding);
    }
    map
}

/// The same as `ps` shows it.
pub(crate) fn summary(map: &PortMap) -> Vec<Port> {
    let mut ports = Vec::new();
    for (key, bindings) in map {
        let Ok((private_port, protocol)) = parse(key) else {
            continue;
        };
        let port = Port {
            private_port,
            protocol: protocol.to_string(),
            ..Port::default()
        };
        match bindings.as_deref() {
            None | Some([]) => ports.push(port),
            Some(bindings) => ports.extend(bindings.iter().map(|binding| Port {
                ip: binding.host_ip.clone(),
                public_port: binding.host_port.parse().unwrap_or(0),
                ..port.clone()
            })),
        }
    }
    ports
}

/// Returns the port bindings with the host ports that were chosen, so that a restarted daemon publishes
/// the same ones. If no port is published, the requested bindings stay.
pub(in crate::container) fn with_fixed_ports(record: &Record, state: &RunState) -> HostConfig {
    let mut host = record.host_config.clone();
    if state.ports.values().all(Option::is_none) {
        return host;
    }
    host.publish_all_ports = false;
    let published: BTreeMap<_, _> = state
        .ports
        .iter()
        .filter(|(_, bindings)| bindings.is_some())
        .map(|(k, v)| (k.clone(), v.clone()))
        .collect();
    host.port_bindings = Some(published);
    host
}
