//! Finds networks without a subnet, and nodes without an address on the ingress network.

use skep_manager::is_overlay;
use skep_objects::swarmkit::{Network, NetworkAttachment, Node};
use skep_store::StoreObject as _;

use super::cluster;
use super::finding::Finding;

pub(super) fn examine(nodes: &[Node], networks: &[Network]) -> Vec<Finding> {
    let mut found = Vec::new();
    for network in networks.iter().filter(|it| is_overlay(it)) {
        let name = network.name();
        if network.driver_state.is_none() {
            let text = format!("network {name} has no subnet, so its tasks do not start");
            let advice = "the address pool is used up, or its --subnet overlaps another network's: remove a \
                          network, or create this one with a free --subnet";
            found.push(Finding::problem("addresses", "swarm", text, advice));
        } else if network.spec.as_ref().is_some_and(|spec| spec.ingress) {
            let lacking = nodes.iter().filter(|node| !has_address(node, network));
            found.extend(lacking.map(|node| {
                let text = format!("no address on the network {name}: published ports do not answer here");
                let advice = "the network is full: remove services that publish ports, or create it again with a \
                              larger --subnet";
                Finding::problem("addresses", &cluster::name(node), text, advice)
            }));
        }
    }
    found
}

fn has_address(node: &Node, network: &Network) -> bool {
    let is_on = |it: &NetworkAttachment| it.network.as_ref().is_some_and(|it| it.id == network.id);
    node.attachments.iter().any(is_on)
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::{Driver, NetworkSpec};

    use super::*;

    #[test]
    fn a_node_without_an_ingress_address_and_a_network_without_a_subnet_are_problems() {
        let ingress = Network {
            id: "ingress".to_owned(),
            driver_state: Some(Driver::default()),
            spec: Some(NetworkSpec {
                ingress: true,
                ..NetworkSpec::default()
            }),
            ..Network::default()
        };
        let attached = Node {
            attachments: vec![NetworkAttachment {
                network: Some(ingress.clone().into()),
                ..NetworkAttachment::default()
            }],
            ..Node::default()
        };
        let found = examine(&[attached, Node::default()], &[ingress, Network::default()]);
        let [node, network] = &found[..] else {
            panic!("{found:?}");
        };
        assert!(node.text.contains("published ports do not answer"));
        assert!(network.text.contains("has no subnet"));
    }
}
