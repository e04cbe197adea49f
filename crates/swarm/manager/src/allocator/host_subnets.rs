//! The subnets that the nodes use for themselves, as reported in their descriptions. A swarm network with one
//! of them would hide it from its tasks, and the ingress network from the nodes.

use skep_objects::SUBNETS_LABEL;
use skep_objects::swarmkit::Node;

use super::cidr::Cidr;

/// Subnets that the allocator avoids because nodes use them.
#[derive(Debug, Clone, Default)]
pub struct HostSubnets {
    /// Nodes are in them.
    near: Vec<Cidr>,
    /// Nodes reach them by a router. Routes for all private addresses are common.
    far: Vec<Cidr>,
}

impl HostSubnets {
    /// Reads what a node tells: `192.0.2.0/24,198.51.100.0/24 via 10.0.0.0/8`.
    #[must_use]
    pub fn parse(told: &str) -> Self {
        let (near, far) = told.split_once(" via ").unwrap_or((told, ""));
        let list = |text: &str| text.split(',').filter_map(|it| it.parse().ok()).collect();
        Self {
            near: list(near),
            far: list(far),
        }
    }

    pub fn of<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Self {
        let mut all = Self::default();
        for node in nodes {
            let told = Self::of_node(node);
            all.near.extend(told.near);
            all.far.extend(told.far);
        }
        all
    }

    fn of_node(node: &Node) -> Self {
        let description = node.description.as_ref();
        let engine = description.and_then(|description| description.engine.as_ref());
        let told = engine.and_then(|engine| engine.labels.get(SUBNETS_LABEL));
        told.map(|told| Self::parse(told)).unwrap_or_default()
    }

    /// How badly a block conflicts with the nodes' subnets: not at all, somewhat, or severely.
    #[must_use]
    pub fn conflict_level(&self, block: &Cidr) -> u8 {
        let hit = |subnets: &[Cidr]| subnets.iter().any(|subnet| subnet.overlaps(block));
        match (hit(&self.near), hit(&self.far)) {
            (true, _) => 2,
            (false, true) => 1,
            (false, false) => 0,
        }
    }
}

/// The subnet that a node is in and a network's subnet hides, if there is one.
#[must_use]
pub fn hidden_subnet(node: &Node, network: &str) -> Option<String> {
    let network: Cidr = network.parse().ok()?;
    let near = HostSubnets::of_node(node).near;
    let hidden = near.iter().find(|subnet| subnet.overlaps(&network))?;
    Some(hidden.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_nodes_are_in_hurts_more_than_what_they_route() {
        let used = HostSubnets::parse("10.0.0.0/24,192.0.2.7/32 via 10.0.0.0/8");
        let conflict_level = |block: &str| used.conflict_level(&block.parse().unwrap());
        assert_eq!(
            [conflict_level("10.0.0.0/24"), conflict_level("10.0.1.0/24")],
            [2, 1]
        );
        assert_eq!(
            [
                conflict_level("192.0.2.0/24"),
                conflict_level("172.20.0.0/16")
            ],
            [2, 0]
        );
        assert_eq!(
            HostSubnets::parse("").conflict_level(&"10.0.0.0/8".parse().unwrap()),
            0
        );
    }
}
