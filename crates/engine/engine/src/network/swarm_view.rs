//! Describes a swarm network to users, with its nodes and, if requested, its services.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};
use skep_net::{Cidr, Mac};
use skep_objects::api::network as api;
use skep_objects::skep_v1::{NetworkEndpoints, ServiceEndpoint, TaskEndpoint};

use super::Networks;

/// What Docker writes for a service that has no address of its own.
const NO_ADDRESS: &str = "<nil>";

impl Networks {
    /// Adds the node's own endpoint and its peers, and with `verbose` the services.
    pub(super) fn show_swarm(&self, shown: &mut api::Network, verbose: bool) {
        let addresses = self.state().node_addresses.get(&shown.id).cloned();
        if let Some((key, endpoint)) = own_endpoint(shown, &addresses.unwrap_or_default()) {
            shown
                .containers
                .get_or_insert_default()
                .insert(key, endpoint);
        }
        let told = crate::background::blocking_in_place(|| self.0.net.endpoints_of(&shown.id));
        shown.peers = peers(&told);
        if verbose {
            let members = shown.containers.iter().flatten();
            let local: BTreeMap<&str, &str> = members
                .map(|(_, member)| (bare(&member.ipv4_address), member.endpoint_id.as_str()))
                .collect();
            shown.services = Some(services(&told, &local));
        }
    }
}

/// The address that the managers keep on the network for this node.
fn own_endpoint(
    network: &api::Network,
    addresses: &[String],
) -> Option<(String, api::EndpointResource)> {
    let of_family = |v6: bool| addresses.iter().find(|a| a.contains(':') == v6);
    let ipv4_address = of_family(false)?.clone();
    let mac = Mac::from_ip(ipv4_address.parse::<Cidr>().ok()?.addr);
    let (key, name) = match network.ingress {
        true => ("ingress-sbox".to_owned(), "ingress-endpoint".to_owned()),
        false => (
            format!("lb-{}", network.name),
            format!("{}-endpoint", network.name),
        ),
    };
    let endpoint = api::EndpointResource {
        endpoint_id: hex::encode(Sha256::digest(format!("{}{ipv4_address}", network.id))),
        mac_address: mac.to_string(),
        ipv6_address: of_family(true).cloned().unwrap_or_default(),
        ipv4_address,
        name,
    };
    Some((key, endpoint))
}

fn peers(told: &NetworkEndpoints) -> Vec<api::PeerInfo> {
    let nodes = told.set_nodes.iter();
    let peer = nodes.map(|node| api::PeerInfo {
        name: node.node_id.chars().take(12).collect(),
        ip: node.node_addr.clone(),
    });
    peer.collect()
}

/// By name. Containers outside services are those of a service without a name.
fn services(
    told: &NetworkEndpoints,
    local: &BTreeMap<&str, &str>,
) -> BTreeMap<String, api::ServiceInfo> {
    let mut services: BTreeMap<String, api::ServiceInfo> = BTreeMap::new();
    for service in &told.set_services {
        services.insert(service.name.clone(), service_info(service));
    }
    for task in &told.set_tasks {
        let mut known = told.set_services.iter();
        let service = known.find(|service| service.service_id == task.service_id);
        let name = service.map(|service| service.name.clone());
        let info = services.entry(name.unwrap_or_default());
        let info = info.or_insert_with(|| service_info(&ServiceEndpoint::default()));
        info.tasks.push(task_info(task, local));
    }
    services
}

fn service_info(service: &ServiceEndpoint) -> api::ServiceInfo {
    let ports = service.ports.iter().map(|port| {
        format!(
            "Target: {}, Publish: {}",
            port.target_port, port.published_port
        )
    });
    let vip = service.virtual_ips.first();
    api::ServiceInfo {
        vip: vip.map_or(NO_ADDRESS, String::as_str).to_owned(),
        ports: ports.collect(),
        ..api::ServiceInfo::default()
    }
}

fn task_info(task: &TaskEndpoint, local: &BTreeMap<&str, &str>) -> api::ServiceTask {
    let address = task.addresses.first().cloned().unwrap_or_default();
    let endpoint = local.get(address.as_str()).copied();
    api::ServiceTask {
        name: task.name.clone(),
        // Of another node's endpoint its task is known.
        endpoint_id: endpoint.unwrap_or(&task.task_id).to_owned(),
        endpoint_ip: address,
        info: BTreeMap::from([("Host IP".to_owned(), task.node_addr.clone())]),
    }
}

/// An address without its prefix length.
fn bare(address: &str) -> &str {
    address.split('/').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::PortConfig;

    use super::*;

    #[test]
    fn services_are_shown_with_their_tasks_wherever_those_are() {
        let port = PortConfig {
            target_port: 80,
            published_port: 8080,
            ..PortConfig::default()
        };
        let web = ServiceEndpoint {
            service_id: "s1".to_owned(),
            name: "web".to_owned(),
            virtual_ips: vec!["10.0.1.2".to_owned()],
            ports: vec![port],
            ..ServiceEndpoint::default()
        };
        let task = |id: &str, service: &str, address: &str| TaskEndpoint {
            task_id: id.to_owned(),
            service_id: service.to_owned(),
            name: format!("name of {id}"),
            addresses: vec![address.to_owned()],
            node_addr: "192.0.2.1".to_owned(),
            ..TaskEndpoint::default()
        };
        let told = NetworkEndpoints {
            set_services: vec![web],
            set_tasks: vec![
                task("t1", "s1", "10.0.1.3"),
                task("t2", "s1", "10.0.1.4"),
                task("c", "", "10.0.1.9"),
            ],
            ..NetworkEndpoints::default()
        };
        let shown = services(&told, &BTreeMap::from([("10.0.1.3", "endpoint1")]));
        let web = &shown["web"];
        assert_eq!(
            (web.vip.as_str(), &web.ports[..]),
            ("10.0.1.2", &["Target: 80, Publish: 8080".to_owned()][..])
        );
        let ids: Vec<&str> = web.tasks.iter().map(|t| t.endpoint_id.as_str()).collect();
        assert_eq!(ids, ["endpoint1", "t2"]);
        assert_eq!(web.tasks[0].info["Host IP"], "192.0.2.1");
        assert_eq!(
            (shown[""].vip.as_str(), shown[""].tasks.len()),
            ("<nil>", 1)
        );
    }

    #[test]
    fn the_node_itself_is_shown_as_dockers_load_balancer_is() {
        let network = api::Network {
            id: "n1".to_owned(),
            name: "net1".to_owned(),
            ..api::Network::default()
        };
        assert_eq!(own_endpoint(&network, &[]), None);
        let (key, endpoint) = own_endpoint(&network, &["10.50.0.6/24".to_owned()]).unwrap();
        assert_eq!(
            (key.as_str(), endpoint.name.as_str()),
            ("lb-net1", "net1-endpoint")
        );
        assert_eq!(endpoint.mac_address, "02:42:0a:32:00:06");
        assert_eq!(endpoint.endpoint_id.len(), 64);
    }
}
