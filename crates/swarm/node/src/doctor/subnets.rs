//! Finds swarm networks whose subnet overlaps one that a node itself is in.

use skep_manager::hidden_subnet;
use skep_objects::swarmkit::{Network, Node};

use super::cluster;
use super::finding::Finding;

pub(super) fn examine(nodes: &[Node], networks: &[Network]) -> Vec<Finding> {
    let mut found = Vec::new();
    for network in networks {
        let configs = network.ipam.iter().flat_map(|ipam| &ipam.configs);
        for subnet in configs.map(|config| config.subnet.as_str()) {
            let hidden = nodes.iter().filter_map(|node| {
                let hidden = hidden_subnet(node, subnet)?;
                Some(hides(network, subnet, &hidden, node))
            });
            found.extend(hidden);
        }
    }
    found
}

fn hides(network: &Network, subnet: &str, hidden: &str, node: &Node) -> Finding {
    let spec = network.spec.as_ref();
    let annotations = spec.and_then(|spec| spec.annotations.as_ref());
    let name = annotations.map_or(network.id.as_str(), |annotations| &annotations.name);
    let text = format!("network {name} has the subnet {subnet}, and this host uses {hidden}");
    let lost = match spec.is_some_and(|spec| spec.ingress) {
        true => {
            "tasks with published ports cannot connect to machines there, nor answer one that has their address"
        }
        false => "tasks on that network cannot reach other machines in that subnet",
    };
    let advice = format!(
        "{lost}: re-create the network with another --subnet; skep swarm init --default-addr-pool sets which \
         subnets networks get"
    );
    Finding::warning("subnets", &cluster::name(node), text, &advice)
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::{
        Annotations, EngineDescription, IpamConfig, IpamOptions, NetworkSpec, NodeDescription,
    };

    use super::*;

    #[test]
    fn a_network_with_the_subnet_of_a_node_s_own_network_is_reported() {
        let network = |name: &str, subnet: &str| Network {
            spec: Some(NetworkSpec {
                annotations: Some(Annotations::named(name)),
                ..NetworkSpec::default()
            }),
            ipam: Some(IpamOptions {
                configs: vec![IpamConfig {
                    subnet: subnet.to_owned(),
                    ..IpamConfig::default()
                }],
                ..IpamOptions::default()
            }),
            ..Network::default()
        };
        let label = (
            skep_objects::SUBNETS_LABEL.to_owned(),
            "10.0.5.0/24 via 10.0.0.0/8".to_owned(),
        );
        let node = Node {
            description: Some(NodeDescription {
                hostname: "host1".to_owned(),
                engine: Some(EngineDescription {
                    labels: [label].into(),
                    ..EngineDescription::default()
                }),
                ..NodeDescription::default()
            }),
            ..Node::default()
        };
        let networks = [network("a", "10.0.4.0/24"), network("b", "10.0.5.0/24")];
        let found = examine(&[node], &networks);
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(found[0].node, "host1");
        let text = "network b has the subnet 10.0.5.0/24, and this host uses 10.0.5.0/24";
        assert_eq!(found[0].text, text);
    }
}
