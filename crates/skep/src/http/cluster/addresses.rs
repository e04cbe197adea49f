//! Address usage of a swarm network. Managers allocate the addresses, so only they know it.

use std::collections::BTreeSet;
use std::net::IpAddr;

use skep_engine::network::{Cidr, subnet_status};
use skep_objects::api::network as api;
use skep_objects::swarmkit as proto;

use super::{Manager, ask};
use crate::http::error::Result;

/// The status of a network's subnets, by what managers have given to tasks, services and nodes.
pub async fn status(manager: &Manager, network: &api::Network) -> Result<api::NetworkStatus> {
    let tasks = ask!(manager, list_tasks, proto::ListTasksRequest::default())?.tasks;
    let services = ask!(
        manager,
        list_services,
        proto::ListServicesRequest::default()
    )?
    .services;
    let nodes = ask!(manager, list_nodes, proto::ListNodesRequest::default())?.nodes;
    let of_tasks = tasks.iter().filter(|task| !task.has_stopped());
    let attachments = of_tasks
        .flat_map(|task| &task.networks)
        .chain(nodes.iter().flat_map(|node| &node.attachments))
        .filter(|one| one.network.as_ref().is_some_and(|its| its.id == network.id));
    let endpoints = services.iter().filter_map(|one| one.endpoint.as_ref());
    let virtual_ips = endpoints
        .flat_map(|endpoint| &endpoint.virtual_ips)
        .filter(|ip| ip.network_id == network.id)
        .map(|ip| &ip.addr);
    let taken = attachments.flat_map(|one| &one.addresses);
    let taken = taken.chain(virtual_ips).map(String::as_str);
    Ok(count(&network.ipam, taken))
}

fn count<'a>(ipam: &api::Ipam, taken: impl Iterator<Item = &'a str>) -> api::NetworkStatus {
    let taken: BTreeSet<IpAddr> = taken.filter_map(address).collect();
    let configs = ipam.config.iter().flatten();
    let subnets = configs.filter_map(|config| {
        let subnet: Cidr = config.subnet.parse().ok()?;
        let range = config.ip_range.parse().unwrap_or(subnet);
        let mut taken = taken.clone();
        taken.extend(address(&config.gateway));
        let status = subnet_status(subnet, range, taken);
        Some((config.subnet.clone(), status))
    });
    api::NetworkStatus {
        ipam: api::IpamStatus {
            subnets: subnets.collect(),
        },
    }
}

/// An address with or without the length of its prefix.
fn address(text: &str) -> Option<IpAddr> {
    text.split('/').next().and_then(|text| text.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_managers_gave_out_is_counted_by_subnet() {
        let config = |subnet: &str, gateway: &str| api::IpamConfig {
            subnet: subnet.to_owned(),
            gateway: gateway.to_owned(),
            ..api::IpamConfig::default()
        };
        let ipam = api::Ipam {
            config: Some(vec![
                config("10.0.1.0/24", "10.0.1.1"),
                config("fd00:1::/64", "fd00:1::1"),
            ]),
            ..api::Ipam::default()
        };
        // A task that waits for its end has what its successor is not given.
        let taken = ["10.0.1.2/24", "10.0.1.3/24", "10.0.1.3/24", "fd00:1::2/64"];
        let subnets = count(&ipam, taken.into_iter()).ipam.subnets;
        let told = |subnet: &str| {
            let status = subnets[subnet];
            (status.ips_in_use, status.dynamic_ips_available)
        };
        // With the network's own address, the gateway's and the broadcast's.
        assert_eq!(told("10.0.1.0/24"), (5, 251));
        assert_eq!(told("fd00:1::/64"), (3, u64::MAX));
    }
}
