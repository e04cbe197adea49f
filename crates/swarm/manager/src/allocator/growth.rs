//! Adds a subnet to a full overlay network whose subnet the user did not choose.
//!
//! The new subnet shares the network's VNI, so it is on the same link, and existing addresses stay.

use std::collections::BTreeSet;

use skep_objects::swarmkit::{Network, Node};
use skep_store::{TxError, View};

use super::networks::{is_overlay, is_v6, local_v6};
use super::vni::{self, VXLAN_IDS};
use super::{Allocator, HostSubnets};
use crate::pass::Pass;
use crate::plugin_records::needs_plugins;

/// Networks that have run out of addresses.
#[derive(Debug, Default)]
pub(super) struct FullNetworks {
    pending: BTreeSet<String>,
    /// Full networks that got no subnet, and are tried again later.
    blocked: BTreeSet<String>,
}

impl FullNetworks {
    pub fn insert(&mut self, network: &str) {
        if !self.blocked.contains(network) {
            self.pending.insert(network.to_owned());
        }
    }

    pub fn take_next(&mut self) -> Option<String> {
        self.pending.pop_first()
    }

    /// Call it when a node has changed or a subnet is free again.
    pub fn retry(&mut self) {
        self.pending.append(&mut self.blocked);
    }
}

/// Whether the network is of a kind that grows.
pub fn may_grow(network: &Network, view: &View) -> bool {
    let spec = network.spec.as_ref();
    let ipam = spec.and_then(|spec| spec.ipam.as_ref());
    let configs = ipam.map_or(&[][..], |ipam| &ipam.configs);
    let v4: Vec<_> = configs.iter().filter(|it| !is_v6(it)).collect();
    let is_chosen = v4.len() > 1 || v4.iter().any(|it| !it.subnet.is_empty());
    // The swarm's first ingress network names its subnet where the default one was in use on the first host.
    let is_seeded = view
        .the_cluster()
        .is_some_and(|it| configs.contains(&local_v6(&it.id)));
    is_overlay(network) && !needs_plugins(network) && (!is_chosen || is_seeded)
}

/// The nodes that would not reach an added subnet, because they run dockerd.
pub fn nodes_against_growth(view: &View) -> impl Iterator<Item = &Node> {
    view.nodes()
        .map(|node| &**node)
        .filter(|node| node.runs_dockerd())
}

/// All IPv4 subnets of a network that has grown. Empty for others.
pub fn grown_subnets(network: &Network) -> Vec<String> {
    let options = network.driver_state.iter().map(|it| &it.options);
    let vnis = options
        .filter_map(|it| it.get(VXLAN_IDS))
        .flat_map(|it| vni::parse_list(it));
    let configs = network.ipam.iter().flat_map(|ipam| &ipam.configs);
    let subnets: Vec<String> = configs
        .filter(|it| !is_v6(it))
        .map(|it| it.subnet.clone())
        .collect();
    match vnis.count() == 1 && subnets.len() > 1 {
        true => subnets,
        false => Vec::new(),
    }
}

impl Allocator {
    pub(super) fn grow_network(&mut self, id: &str, pass: &mut Pass<'_>) -> Result<(), TxError> {
        let Some(network) = pass.tx.network(id).filter(|_| self.networks.is_full(id)) else {
            return Ok(());
        };
        let can_grow = may_grow(network, pass.tx)
            && nodes_against_growth(pass.tx).next().is_none()
            && !pass.is_oversized(id);
        let mut network = Network::clone(network);
        let added = can_grow.then(|| {
            self.networks
                .avoid(HostSubnets::of(pass.tx.nodes().map(|node| &**node)));
            self.networks.add_subnet(id)
        });
        let Some(config) = added.flatten() else {
            self.full.blocked.insert(id.to_owned());
            return Ok(());
        };
        tracing::info!(
            network.id = id,
            subnet = config.subnet,
            "a full network got another subnet"
        );
        network.ipam.get_or_insert_default().configs.push(config);
        pass.tx.update_network(network)?;
        self.pending.tasks.extend(self.address_waiters.take_all(id));
        self.retry_blocked();
        Ok(())
    }
}
