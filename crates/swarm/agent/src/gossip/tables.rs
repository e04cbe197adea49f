//! The endpoint table of a network, made of what the members of the gossip announce. Pure.

use std::collections::BTreeMap;

use skep_gossip::{AnnouncedEndpoint, EndpointRecord, NetworkNews};
use skep_objects::skep_v1::{NetworkEndpoints, NodeEndpoint, ServiceEndpoint, TaskEndpoint};
use skep_objects::swarmkit::PortConfig;
use skep_objects::swarmkit::endpoint_spec::ResolutionMode;

/// One network's table, by the endpoints' keys and the services' ids.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Table {
    services: BTreeMap<String, ServiceEndpoint>,
    tasks: BTreeMap<String, TaskEndpoint>,
    nodes: BTreeMap<String, NodeEndpoint>,
}

impl Table {
    pub fn new(own_node: &str, news: &NetworkNews) -> Table {
        let mut table = Table::default();
        for endpoint in &news.endpoints {
            let key = endpoint.key.clone();
            let Some(record) = &endpoint.record else {
                // A load balancer, or a container that does not run yet. This node knows its own.
                if endpoint.node != own_node {
                    table.nodes.insert(key, node(endpoint));
                }
                continue;
            };
            if !record.service_id.is_empty() {
                let known = table.services.entry(record.service_id.clone());
                known.or_insert_with(|| service(record));
            }
            table.tasks.insert(key, task(endpoint, record));
        }
        table
    }

    /// The difference from the previous table; the whole table if there was none.
    pub fn change_from(&self, before: Option<&Table>, network_id: String) -> NetworkEndpoints {
        let none = Table::default();
        let old = before.unwrap_or(&none);
        let (set_services, removed_services) = difference(&old.services, &self.services);
        let (set_tasks, removed_tasks) = difference(&old.tasks, &self.tasks);
        let (set_nodes, removed_nodes) = difference(&old.nodes, &self.nodes);
        NetworkEndpoints {
            network_id,
            complete: before.is_none(),
            gone: false,
            set_services,
            removed_services,
            set_tasks,
            removed_tasks,
            set_nodes,
            removed_nodes,
            subnets: Vec::new(),
        }
    }
}

/// What is new or changed, and the keys of what is gone.
fn difference<T: Clone + PartialEq>(
    old: &BTreeMap<String, T>,
    new: &BTreeMap<String, T>,
) -> (Vec<T>, Vec<String>) {
    let set = new
        .iter()
        .filter(|(key, value)| old.get(*key) != Some(value));
    let removed = old.keys().filter(|key| !new.contains_key(*key));
    (
        set.map(|(_, value)| value.clone()).collect(),
        removed.cloned().collect(),
    )
}

fn without_prefix(address: &str) -> String {
    address.split('/').next().unwrap_or_default().to_owned()
}

fn node(endpoint: &AnnouncedEndpoint) -> NodeEndpoint {
    NodeEndpoint {
        node_id: endpoint.key.clone(),
        addresses: vec![without_prefix(&endpoint.peer.address)],
        node_addr: endpoint.peer.node_address.clone(),
        source_addrs: vec![endpoint.peer.node_address.clone()],
        wireguard_public_key: Vec::new(),
        is_dockerd: endpoint.is_dockerd,
    }
}

fn service(record: &EndpointRecord) -> ServiceEndpoint {
    // dockerd writes `<nil>` where there is none.
    let vip = Some(&record.virtual_ip).filter(|vip| vip.parse::<std::net::IpAddr>().is_ok());
    let mode = match vip {
        Some(_) => ResolutionMode::Vip,
        None => ResolutionMode::Dnsrr,
    };
    let ports = record.ports.iter().map(|port| PortConfig {
        name: port.name.clone(),
        protocol: port.protocol,
        target_port: port.target,
        published_port: port.published,
        ..PortConfig::default()
    });
    ServiceEndpoint {
        service_id: record.service_id.clone(),
        name: record.service_name.clone(),
        virtual_ips: vip.into_iter().cloned().collect(),
        mode: mode.into(),
        ports: ports.collect(),
        labels: BTreeMap::new(),
        // Labels are not in the gossip, so that no reverse proxy needs to know.
        on_ingress: false,
        ..ServiceEndpoint::default()
    }
}

fn task(endpoint: &AnnouncedEndpoint, record: &EndpointRecord) -> TaskEndpoint {
    let aliases = if record.service_id.is_empty() {
        &record.own_aliases
    } else {
        &record.aliases
    };
    // dockerd lists the container's short id, and then its host name if that differs.
    let hostname = record.own_aliases.last();
    let hostname = hostname.filter(|_| !record.service_id.is_empty());
    TaskEndpoint {
        task_id: endpoint.key.clone(),
        service_id: record.service_id.clone(),
        slot: 0,
        node_id: endpoint.node.clone(),
        name: record.name.clone(),
        addresses: vec![record.address.clone()],
        node_addr: endpoint.peer.node_address.clone(),
        aliases: aliases.clone(),
        hostname: hostname.cloned().unwrap_or_default(),
        in_rotation: !record.is_disabled,
        node_lost: false,
        is_dockerd: endpoint.is_dockerd,
        // Networks that this node cannot share are not in the gossip.
        ipsec_only: false,
        ..TaskEndpoint::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use skep_gossip::PeerRecord;

    fn endpoint(key: &str, node: &str, record: Option<EndpointRecord>) -> AnnouncedEndpoint {
        AnnouncedEndpoint {
            key: key.into(),
            node: node.into(),
            is_dockerd: node == "docker",
            peer: PeerRecord {
                address: "10.0.1.7/24".into(),
                node_address: "192.0.2.1".into(),
                ..PeerRecord::default()
            },
            record,
        }
    }

    fn web(vip: &str, is_disabled: bool) -> EndpointRecord {
        EndpointRecord {
            name: "web.1.t".into(),
            service_name: "web".into(),
            service_id: "s".into(),
            virtual_ip: vip.into(),
            address: "10.0.1.7".into(),
            is_disabled,
            ..EndpointRecord::default()
        }
    }

    fn table(endpoints: Vec<AnnouncedEndpoint>) -> Table {
        let network = "n".to_owned();
        Table::new("me", &NetworkNews { network, endpoints })
    }

    #[test]
    fn services_tasks_and_load_balancers_become_a_table() {
        let all = table(vec![
            endpoint("k1", "docker", Some(web("10.0.1.2", false))),
            endpoint("k2", "docker", None),
            endpoint("k3", "me", None),
        ]);
        let message = all.change_from(None, "n".into());
        assert!(message.complete);
        let service = &message.set_services[0];
        assert_eq!(
            (&*service.name, &*service.virtual_ips[0]),
            ("web", "10.0.1.2")
        );
        let task = &message.set_tasks[0];
        assert!(task.in_rotation && task.is_dockerd);
        assert_eq!(
            (&*task.addresses[0], &*task.node_addr),
            ("10.0.1.7", "192.0.2.1")
        );
        assert_eq!(message.set_nodes.len(), 1);
        assert_eq!(message.set_nodes[0].addresses, ["10.0.1.7"]);
    }

    #[test]
    fn later_messages_say_what_changed() {
        let old = table(vec![
            endpoint("k1", "docker", Some(web("10.0.1.2", false))),
            endpoint("k2", "docker", None),
        ]);
        let new = table(vec![endpoint("k1", "docker", Some(web("10.0.1.2", true)))]);
        let change = new.change_from(Some(&old), "n".into());
        assert!(!change.complete && change.set_services.is_empty());
        assert!(!change.set_tasks[0].in_rotation);
        assert_eq!(change.removed_nodes, ["k2"]);
    }

    #[test]
    fn a_service_without_an_address_is_found_by_its_tasks() {
        let all = table(vec![endpoint("k1", "docker", Some(web("<nil>", false)))]);
        let service = &all.services["s"];
        assert_eq!(service.mode(), ResolutionMode::Dnsrr);
        assert!(service.virtual_ips.is_empty());
    }
}
