//! The nodes of the swarm as the tunnel sees them: what the store has, and what they have reported to this leader.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use skep_manager::local_data::hostname;
use skep_manager::support::{data_path_address, wireguard_key};
use skep_objects::ADOPT_PENDING_LABEL;
use skep_objects::data_format::{self, Obstacle};
use skep_objects::skep_v1::{TunnelPeer, TunnelReport};
use skep_objects::swarmkit::{Node, NodeRole, node_status::State};
use skep_store::View;

/// The release with this data format is the first that expects to be encrypted by its leader.
const FORMAT_OF_0_4_0: u32 = 2;

/// The last report of each node that is connected, by node id.
pub(crate) type Reports = BTreeMap<String, Arc<TunnelReport>>;

/// By node id.
pub(crate) type Members = BTreeMap<String, Member>;

/// What keeps a node from being switched without an operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Hindrance {
    Dockerd,
    PendingMigration,
    EarlierProgram,
    PendingUpgrade,
    NotReady,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Member {
    pub name: String,
    pub is_ready: bool,
    /// It runs dockerd, or a skep that the managers refuse.
    pub lacks_support: bool,
    /// Why the leader does not switch the swarm by itself while it has this node.
    pub hindrance: Option<Hindrance>,
    /// `None` until it has published its key.
    pub peer: Option<TunnelPeer>,
    pub report: Option<Arc<TunnelReport>>,
}

pub(crate) fn members(view: &View, reports: &Reports) -> Members {
    let managers = view.nodes().filter(|node| node.role() == NodeRole::Manager);
    let observers: Vec<&Arc<TunnelReport>> =
        managers.filter_map(|node| reports.get(&node.id)).collect();
    let mut members = Members::new();
    for node in view.nodes() {
        let report = reports.get(&node.id).cloned();
        let state = node
            .status
            .as_ref()
            .map_or(State::Unknown, |status| status.state());
        let mut peer = TunnelPeer {
            public_key: wireguard_key(node),
            is_manager: node.role() == NodeRole::Manager,
            addresses: vec![data_path_address(node)],
            is_down: state == State::Down,
            ..TunnelPeer::default()
        };
        // What nodes report is passed on to all others, so only addresses are accepted.
        if let Some(report) = &report {
            let source = report
                .source_addr
                .parse::<IpAddr>()
                .map(|address| address.to_string());
            peer.addresses.extend(source);
            peer.addresses.dedup();
            peer.port = report.port.unwrap_or_default().number;
            let node_addr = report.node_addr.parse::<SocketAddr>();
            peer.node_addr = node_addr
                .map(|address| address.to_string())
                .unwrap_or_default();
        }
        let seen = observers
            .iter()
            .filter_map(|observer| observer.seen_endpoints.get(&node.id));
        let seen: BTreeSet<SocketAddr> = seen.filter_map(|text| text.parse().ok()).collect();
        peer.seen_endpoints = seen.iter().map(ToString::to_string).collect();
        let is_peer = node.runs_skep() && !peer.public_key.is_empty();
        let member = Member {
            name: hostname(view, &node.id).to_owned(),
            is_ready: state == State::Ready,
            lacks_support: node.runs_dockerd() || node.is_outdated(),
            hindrance: hindrance(node, state),
            peer: is_peer.then_some(peer),
            report,
        };
        members.insert(node.id.clone(), member);
    }
    members
}

fn hindrance(node: &Node, state: State) -> Option<Hindrance> {
    if node.runs_dockerd() {
        return Some(Hindrance::Dockerd);
    }
    let engine = node
        .description
        .as_ref()
        .and_then(|own| own.engine.as_ref());
    if engine.is_some_and(|engine| engine.labels.contains_key(ADOPT_PENDING_LABEL)) {
        return Some(Hindrance::PendingMigration);
    }
    match data_format::obstacle(node, FORMAT_OF_0_4_0) {
        Some(Obstacle::EarlierProgram) => Some(Hindrance::EarlierProgram),
        Some(Obstacle::PendingUpgrade) => Some(Hindrance::PendingUpgrade),
        Some(Obstacle::Undescribed) => Some(Hindrance::NotReady),
        None => (state != State::Ready).then_some(Hindrance::NotReady),
    }
}

/// The members that take part in the tunnel.
pub(crate) fn with_tunnel(members: &Members) -> impl Iterator<Item = (&String, &Member)> {
    members.iter().filter(|(_, member)| member.peer.is_some())
}

/// A node's host name, or its id if it is no member.
pub(crate) fn name_of<'a>(members: &'a Members, id: &'a str) -> &'a str {
    members.get(id).map_or(id, |member| &member.name)
}

#[cfg(test)]
pub(crate) mod fixtures {
    use skep_objects::skep_v1::{TunnelPath, tunnel_path::State};

    use super::*;

    /// Ready nodes on public addresses that have applied this step, and reach each other directly. `m…` are managers.
    pub fn swarm(names: &[&str], step: u64) -> Members {
        let working = TunnelPath {
            state: State::Working.into(),
            round_trip_micros: 1500,
            ..TunnelPath::default()
        };
        let member = |(number, name): (usize, &&str)| {
            let others = names.iter().filter(|other| *other != name);
            let report = TunnelReport {
                step,
                mtu: 1440,
                paths: others
                    .map(|other| ((*other).to_owned(), working.clone()))
                    .collect(),
                ..TunnelReport::default()
            };
            let peer = TunnelPeer {
                is_manager: name.starts_with('m'),
                addresses: vec![format!("192.0.2.{}", number + 1)],
                ..TunnelPeer::default()
            };
            let member = Member {
                name: (*name).to_owned(),
                is_ready: true,
                lacks_support: false,
                hindrance: None,
                peer: Some(peer),
                report: Some(Arc::new(report)),
            };
            ((*name).to_owned(), member)
        };
        names.iter().enumerate().map(member).collect()
    }

    pub fn report_of<'a>(members: &'a mut Members, name: &str) -> &'a mut TunnelReport {
        Arc::make_mut(members.get_mut(name).unwrap().report.as_mut().unwrap())
    }
}
