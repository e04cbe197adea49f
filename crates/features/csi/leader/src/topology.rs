//! Chooses the nodes whose controller may get a volume's calls. Pure.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use skep_csi::names::{CONTROLLER_KIND, is_same};
use skep_objects::swarmkit::{Node, NodeCsiInfo, Topology, Volume, node_status};
use skep_store::View;

use crate::requests;

/// The best first: those in the volume's topology. If each node has a controller for its own storage, there are no others:
/// they would report a volume as deleted that they never had.
pub(super) fn controller_nodes(view: &View, volume: &Volume) -> Vec<String> {
    let driver = requests::driver(volume).name;
    let info = |node: &Node| requests::node_info(view, &node.id, &driver);
    let wanted = requests::spec(volume)
        .accessibility_requirements
        .unwrap_or_default();
    let created = volume
        .volume_info
        .as_ref()
        .or_else(|| requests::source(view, volume)?.volume_info.as_ref());
    let required = created.map_or(&wanted.requisite, |it| &it.accessible_topology);
    let is_everywhere = view
        .nodes()
        .all(|it| info(it).is_none() || runs_controller(it, &driver));
    let ranked = view
        .nodes()
        .filter(|it| has_controller(it, &driver))
        .filter_map(|node| {
            let is_in = |topology: &Topology| info(node).is_some_and(|it| contains(topology, it));
            let is_outside = !required.is_empty() && !required.iter().any(is_in);
            let is_local = is_everywhere && info(node).is_some_and(is_topology_of_its_own);
            let preference = wanted
                .preferred
                .iter()
                .position(is_in)
                .unwrap_or(usize::MAX);
            // Spreads local volumes over the nodes, and sends a repeated call to the same one.
            let mut spread = DefaultHasher::new();
            is_local.then_some((&volume.id, &node.id)).hash(&mut spread);
            (!(is_outside && is_local))
                .then(|| ((is_outside, preference, spread.finish()), node.id.clone()))
        });
    let mut ranked: Vec<_> = ranked.collect();
    ranked.sort();
    ranked.into_iter().map(|(_, node)| node).collect()
}

/// For the error of a call that no node could serve: the driver's nodes that are down.
pub(super) fn not_asked(view: &View, driver: &str) -> String {
    let down = view
        .nodes()
        .filter(|it| runs_controller(it, driver) && !has_controller(it, driver));
    down.filter_map(|it| {
        Some(format!(
            "; node {} is down",
            it.description.as_ref()?.hostname
        ))
    })
    .collect()
}

pub(super) fn has_controller(node: &Node, driver: &str) -> bool {
    let status = node.status.as_ref();
    status.is_some_and(|it| it.state() == node_status::State::Ready)
        && runs_controller(node, driver)
}

fn runs_controller(node: &Node, driver: &str) -> bool {
    let engine = node.description.as_ref().and_then(|it| it.engine.as_ref());
    let mut plugins = engine.into_iter().flat_map(|engine| &engine.plugins);
    plugins.any(|it| it.r#type == CONTROLLER_KIND && is_same(&it.name, driver))
}

fn contains(topology: &Topology, node: &NodeCsiInfo) -> bool {
    let own = |key: &String| node.accessible_topology.as_ref()?.segments.get(key);
    topology
        .segments
        .iter()
        .all(|(key, value)| own(key) == Some(value))
}

/// Drivers of local storage put the node's id in its topology.
pub(super) fn is_topology_of_its_own(node: &NodeCsiInfo) -> bool {
    let mut values = node
        .accessible_topology
        .iter()
        .flat_map(|it| it.segments.values());
    values.any(|it| *it == node.node_id)
}

/// Whether a new volume is accessible from none of the topologies that it requires.
pub(super) fn is_misplaced(volume: &Volume, accessible: &[Topology]) -> bool {
    let required = requests::spec(volume)
        .accessibility_requirements
        .unwrap_or_default()
        .requisite;
    let excludes = |one: &Topology, other: &Topology| {
        one.segments
            .iter()
            .any(|(key, value)| other.segments.get(key).is_some_and(|it| it != value))
    };
    !required.is_empty()
        && !accessible.is_empty()
        && required
            .iter()
            .all(|one| accessible.iter().all(|other| excludes(one, other)))
}
