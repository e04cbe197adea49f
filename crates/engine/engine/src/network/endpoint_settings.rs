//! Reads what users ask for at one endpoint, and describes the endpoint that was made.

use std::net::IpAddr;

use skep_net::{Cidr, Endpoint, EndpointSpec};
use skep_objects::api::network::{EndpointIpamConfig, EndpointSettings};

use super::GATEWAY_BRIDGE;
use super::lease::{Lease, Member};
use super::record::NetworkRecord;
use crate::error::{EngineError, Result};

/// The name and the sysctls of an interface.
type InterfaceSettings = (Option<String>, Vec<(String, String)>);

/// Parses an endpoint's link-local addresses.
pub(super) fn link_local(ipam: &EndpointIpamConfig) -> Result<Vec<Cidr>> {
    let parse = |text: &String| {
        let ip: IpAddr = text
            .parse()
            .map_err(|_| EngineError::invalid(format!("invalid link-local IP address: {text}")))?;
        Ok(Cidr::new(ip, if ip.is_ipv4() { 16 } else { 64 }))
    };
    ipam.link_local_ips.iter().map(parse).collect()
}

/// What an endpoint's driver options say.
pub(super) fn endpoint_options(wanted: &EndpointSettings) -> Result<InterfaceSettings> {
    const PREFIX: &str = "com.docker.network.endpoint.";
    let (mut name, mut sysctls) = (None, Vec::new());
    for (key, value) in wanted.driver_opts.iter().flatten() {
        match key.strip_prefix(PREFIX) {
            Some("ifname") => name = Some(value.clone()),
            Some("sysctls") => {
                for entry in value.split(',') {
                    let (key, value) = entry.split_once('=').ok_or_else(|| {
                        EngineError::invalid(format!("invalid endpoint sysctl: {entry}"))
                    })?;
                    // Docker's command line sends driver options in small letters.
                    let key = key.replace(".ifname.", ".IFNAME.");
                    let words: Vec<&str> = key.split('.').collect();
                    let good =
                        matches!(words[..], ["net", "ipv4" | "ipv6" | "mpls", _, "IFNAME", _]);
                    if !good {
                        return Err(EngineError::invalid(format!(
                            "unrecognised network interface sysctl '{key}'; represent 'net.X.Y.ethN.Z=V' as 'net.X.Y.IFNAME.Z=V', 'X' must be 'ipv4', 'ipv6' or 'mpls'"
                        )));
                    }
                    sysctls.push((words[1..].join("/"), value.to_owned()));
                }
            }
            _ => {}
        }
    }
    Ok((name, sysctls))
}

/// Names the interface and sets its sysctls.
pub(super) fn shape(
    spec: &mut EndpointSpec,
    network: &NetworkRecord,
    wanted: &EndpointSettings,
) -> Result<()> {
    if let Some(prefix) = super::options::interface_prefix(network) {
        prefix.clone_into(&mut spec.ifname_prefix);
    }
    (spec.ifname, spec.sysctls) = endpoint_options(wanted)?;
    Ok(())
}

/// An address of a swarm network, with the prefix of its subnet when it has none of its own.
pub(super) fn swarm_address(network: &NetworkRecord, text: &str) -> Option<Cidr> {
    let cidr: Cidr = text.parse().ok()?;
    if text.contains('/') {
        return Some(cidr);
    }
    let subnet = network
        .subnets()
        .into_iter()
        .find(|subnet| subnet.subnet.contains(cidr.addr))?;
    Some(Cidr::new(cidr.addr, subnet.subnet.prefix))
}

/// What others on the network call this container. The default bridge knows no names, nor does the
/// way out of swarm networks: containers do not reach each other there.
pub(super) fn names(
    network: &NetworkRecord,
    member: &Member,
    wanted: &EndpointSettings,
) -> Vec<String> {
    let is_named =
        network.swarm || network.driver == "bridge" || network.is_wire() || network.is_by_plugin();
    if network.is_default_bridge() || network.name == GATEWAY_BRIDGE || !is_named {
        return Vec::new();
    }
    names_of(member, wanted)
}

/// All names of a container, its own first.
pub(crate) fn names_of(member: &Member, wanted: &EndpointSettings) -> Vec<String> {
    let mut names = vec![member.name.clone()];
    let short = member.id.get(..12).unwrap_or(&member.id).to_owned();
    for name in wanted
        .aliases
        .iter()
        .flatten()
        .cloned()
        .chain([short, member.hostname.clone()])
    {
        if !name.is_empty() && !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// What `inspect` shows of an endpoint in use.
pub(super) fn settings(lease: &Lease, endpoint: Option<&Endpoint>) -> EndpointSettings {
    let address = |v4: bool| lease.addresses.iter().find(|cidr| cidr.is_ipv4() == v4);
    let gateway = |v4: bool| {
        lease
            .gateways
            .iter()
            .find(|ip| ip.is_ipv4() == v4)
            .map(ToString::to_string)
            .unwrap_or_default()
    };
    let text = |cidr: Option<&Cidr>| cidr.map(|cidr| cidr.addr.to_string()).unwrap_or_default();
    let prefix = |cidr: Option<&Cidr>| cidr.map_or(0, |cidr| u32::from(cidr.prefix));
    let mut wanted = lease.wanted.clone();
    // A swarm address was given with its prefix, which is shown apart.
    for ip in wanted.ipam_config.iter_mut().flat_map(
        |EndpointIpamConfig {
             ipv4_address,
             ipv6_address,
             ..
         }| [ipv4_address, ipv6_address],
    ) {
        *ip = ip.split('/').next().unwrap_or_default().to_owned();
    }
    EndpointSettings {
        mac_address: endpoint
            .filter(|_| lease.network.driver != "ipvlan")
            .map(|endpoint| endpoint.mac.to_string())
            .unwrap_or_default(),
        network_id: lease.network.id.clone(),
        endpoint_id: lease.endpoint_id.clone(),
        gateway: gateway(true),
        ip_address: text(address(true)),
        ip_prefix_len: prefix(address(true)),
        ipv6_gateway: gateway(false),
        global_ipv6_address: text(address(false)),
        global_ipv6_prefix_len: prefix(address(false)),
        dns_names: Some(lease.names.clone()).filter(|names| !names.is_empty()),
        ..wanted
    }
}
