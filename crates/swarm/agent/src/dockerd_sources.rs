//! The data path addresses of dockerd nodes, from which their VXLAN packets come. The managers do not know a
//! `--data-path-addr` of dockerd. Its gossip has it.

use std::collections::BTreeMap;

use skep_gossip::NetworkNews;
use skep_objects::skep_v1::{EndpointsMessage, NetworkEndpoints, NodeEndpoint};

/// The data path addresses of a network's nodes, by their addresses on the network.
type DataPaths = BTreeMap<String, String>;

/// What the gossip and the managers said last.
#[derive(Debug, Default)]
pub(crate) struct DockerdSources {
    /// By network.
    announced: BTreeMap<String, DataPaths>,
    /// By network and node: the dockerd nodes as the managers describe them.
    nodes: BTreeMap<String, BTreeMap<String, NodeEndpoint>>,
}

impl DockerdSources {
    /// Adds the announced addresses to what the managers say.
    pub fn complete(&mut self, message: &mut EndpointsMessage) {
        if message.complete {
            self.nodes.clear();
        }
        for network in &mut message.networks {
            let id = &network.network_id;
            let mut nodes = self.nodes.remove(id).unwrap_or_default();
            if network.complete || network.gone {
                nodes.clear();
            }
            for node_id in &network.removed_nodes {
                nodes.remove(node_id);
            }
            for node in &mut network.set_nodes {
                nodes.remove(&node.node_id);
                if node.is_dockerd {
                    nodes.insert(node.node_id.clone(), node.clone());
                    *node = with_source(node, self.announced.get(id));
                }
            }
            if !nodes.is_empty() {
                self.nodes.insert(id.clone(), nodes);
            }
        }
    }

    /// Applies the gossip's entries for a network. Returns the resulting changes to its endpoint table.
    pub fn hear(&mut self, news: &NetworkNews) -> Option<EndpointsMessage> {
        let mut paths = DataPaths::new();
        for endpoint in news.endpoints.iter().filter(|endpoint| endpoint.is_dockerd) {
            let address = endpoint.peer.address.split('/').next().unwrap_or_default();
            paths.insert(address.to_owned(), endpoint.peer.node_address.clone());
        }
        let before = self.announced.remove(&news.network);
        let mut set_nodes = Vec::new();
        let known = self.nodes.get(&news.network).into_iter();
        for node in known.flat_map(BTreeMap::values) {
            let now = with_source(node, Some(&paths));
            if now != with_source(node, before.as_ref()) {
                set_nodes.push(now);
            }
        }
        if !paths.is_empty() {
            self.announced.insert(news.network.clone(), paths);
        }
        (!set_nodes.is_empty()).then(|| EndpointsMessage {
            networks: vec![NetworkEndpoints {
                network_id: news.network.clone(),
                set_nodes,
                ..NetworkEndpoints::default()
            }],
            ..EndpointsMessage::default()
        })
    }
}

fn with_source(node: &NodeEndpoint, paths: Option<&DataPaths>) -> NodeEndpoint {
    let mut node = node.clone();
    let mut addresses = node.addresses.iter();
    // An empty list means that the sources are unknown, and has to stay empty.
    if let Some(source) = addresses.find_map(|address| paths?.get(address))
        && !node.source_addrs.is_empty()
        && !node.source_addrs.contains(source)
    {
        node.source_addrs.push(source.clone());
    }
    node
}

#[cfg(test)]
mod tests {
    use skep_gossip::{AnnouncedEndpoint, PeerRecord};

    use super::*;

    #[test]
    fn a_dockerd_may_send_from_its_data_path_address_whoever_speaks_first() {
        let node = NodeEndpoint {
            node_id: "docker".into(),
            addresses: vec!["10.0.0.7".into()],
            source_addrs: vec!["192.0.2.1".into()],
            is_dockerd: true,
            ..NodeEndpoint::default()
        };
        let mut message = EndpointsMessage {
            networks: vec![NetworkEndpoints {
                network_id: "n".into(),
                set_nodes: vec![node],
                ..NetworkEndpoints::default()
            }],
            ..EndpointsMessage::default()
        };
        let news = NetworkNews {
            network: "n".into(),
            endpoints: vec![AnnouncedEndpoint {
                key: "k".into(),
                node: "docker".into(),
                is_dockerd: true,
                peer: PeerRecord {
                    address: "10.0.0.7/24".into(),
                    node_address: "198.51.100.1".into(),
                    ..PeerRecord::default()
                },
                record: None,
            }],
        };
        let both = ["192.0.2.1", "198.51.100.1"];
        let mut sources = DockerdSources::default();
        sources.complete(&mut message);
        let change = sources.hear(&news).unwrap();
        assert_eq!(change.networks[0].set_nodes[0].source_addrs, both);
        assert_eq!(sources.hear(&news), None);
        sources.complete(&mut message);
        assert_eq!(message.networks[0].set_nodes[0].source_addrs, both);
    }
}
