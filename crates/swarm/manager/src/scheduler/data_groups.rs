//! Chooses a node for services that have to run together, when they have lost theirs.

use std::sync::Arc;

use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{Node, NodeSpec, node_status::State};
use skep_store::{TxError, View};

use super::constraint::Constraint;
use super::stacks::StackRecord;
use crate::data_location::slot::DataSlot;
use crate::data_location::waiting::sharers;
use crate::transitions::is_live;
use crate::volumes::replicated::state;

/// The first task of a group chooses the node for all, so it has to meet the constraints of all. If the others have any
/// that it lacks, this returns a node that meets all: the project's home, or else the emptiest.
pub(super) fn node_for_group(view: &View, first: &DataSlot) -> Result<Option<String>, TxError> {
    let own = constraints(first);
    let mut of_group = own.clone();
    for data in &first.uses {
        let members = sharers(view, data)?;
        of_group.extend(members.iter().flat_map(|(slot, _)| constraints(slot)));
    }
    if of_group.iter().all(|constraint| own.contains(constraint)) {
        return Ok(None);
    }
    let suits_all = |node: &&Arc<Node>| {
        let availability = node.spec.as_ref().map(NodeSpec::availability);
        availability == Some(Availability::Active)
            && state(node) == State::Ready
            && of_group.iter().all(|constraint| constraint.matches(node))
    };
    let home = StackRecord::of_project(view, &first.service).and_then(|stack| stack.home);
    let best = view.nodes().filter(suits_all).min_by_key(|node| {
        let tasks = view.tasks_by_node(&node.id).filter(|task| is_live(task));
        (home.as_ref() != Some(&node.id), tasks.count())
    });
    Ok(best.map(|node| node.id.clone()))
}

fn constraints(slot: &DataSlot) -> Vec<Constraint> {
    let spec = slot.service.spec.as_ref();
    let placement = spec.and_then(|spec| spec.task.as_ref()?.placement.as_ref());
    placement
        .and_then(|placement| Constraint::parse_all(&placement.constraints).ok())
        .unwrap_or_default()
}
