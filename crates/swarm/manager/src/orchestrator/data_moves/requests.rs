//! What clients ask about a service's data: to move it, where it is, and what a spec would do with it.

use std::sync::Arc;

use skep_objects::local_data::{MoveRequest, SlotData};
use skep_objects::swarmkit::{Node, Service};
use skep_objects::volume_moves::Phase;
use skep_store::records::NamedRecord as _;
use skep_store::{StoreObject as _, Tx, TxError, View};

use super::group::{Group, is_excluded};
use crate::control_error::ControlError;
use crate::data_location::data_move::DataMove;
use crate::data_location::names::{Read, describe, hostname};
use crate::data_location::search::{Found, find};
use crate::data_location::slot::DataSlot;
use crate::orchestrator::service::{is_down, meets_constraints, task_spec};
use crate::volumes::replicated::host;

/// Stores a move in the place of any other of the same data. `request.node` is an id.
pub fn begin(tx: &mut Tx, service: &str, request: &MoveRequest) -> Result<(), ControlError> {
    let found = tx.service(service).cloned();
    let service = found.ok_or_else(|| ControlError::not_found("service", service))?;
    let found = tx.node(&request.node).cloned();
    let target = found.ok_or_else(|| ControlError::not_found("node", &request.node))?;
    let refused = |why: &str| {
        ControlError::Invalid(format!(
            "cannot move {} to {}: {why}",
            service.name(),
            host(&target)
        ))
    };
    let mut located = locate(tx, &service).map_err(TxError::from)?;
    located.retain(|it| request.slot.is_none_or(|slot| slot == it.slot));
    let Some(from) = located.first().map(|it| it.node_id.clone()) else {
        return Err(refused(
            "it has no local data. A constraint moves its tasks",
        ));
    };
    if request.slot.is_none() && located.iter().any(|it| it.node_id != from) {
        return Err(refused(
            "it has data on several nodes. Name one slot, as SERVICE.SLOT",
        ));
    }
    let slots = located
        .iter()
        .filter_map(|it| DataSlot::of_service(tx, &service, it.slot));
    let group = Group::of(tx, slots.collect(), &from).map_err(TxError::from)?;
    for slot in group.slots.values() {
        let Some(other) = DataMove::of(tx, slot, &from).map_err(TxError::from)? else {
            continue;
        };
        // A client repeats its request after an election.
        if other.to == target.id
            && other.skips_copy == request.no_copy
            && other.phase != Phase::Failed
        {
            return Ok(DataMove {
                is_requested: true,
                failures: 0,
                ..other
            }
            .put(tx)?);
        }
        if other.blocks_tasks() {
            return Err(refused("another move is about to finish"));
        }
        other.remove(tx)?;
    }
    if from == target.id {
        if group.must_leave(tx) && !request.no_copy {
            return Err(refused("it is drained, or does not meet the constraints"));
        }
        for mut claim in group.claims.into_iter().filter(|_| request.no_copy) {
            claim.accept();
            claim.put(tx)?;
        }
        return Ok(());
    }
    if let Some(why) = group.refusal(tx, &target) {
        return Err(refused(&why));
    }
    let obstacle = group
        .source_obstacle(tx)
        .or_else(|| group.target_obstacle(tx, &target));
    if let Some(why) = obstacle.filter(|_| !request.no_copy) {
        return Err(refused(&format!(
            "{why}. With --no-copy it starts with whatever data {} has",
            host(&target)
        )));
    }
    let moving = DataMove {
        is_requested: true,
        skips_copy: request.no_copy,
        phase: if request.no_copy {
            Phase::Stopping
        } else {
            Phase::Copying
        },
        ..group.new_move(Ok(target.id.clone()), tx.now().seconds)
    };
    Ok(moving.put(tx)?)
}

/// Where the service's slots have their data.
pub fn locate(view: &View, service: &Arc<Service>) -> Read<Vec<SlotData>> {
    let mut all = Vec::new();
    for slot in DataSlot::all_of(view, service)
        .iter()
        .filter(|it| it.is_wanted(view))
    {
        let claims = slot.claims(view)?;
        let own_node = claims.first().map(|(_, it)| it.node.clone());
        for (_, claim) in claims {
            let moving = match DataMove::of(view, slot, &claim.node)? {
                None if own_node.as_ref() == Some(&claim.node) => {
                    due_move(view, slot, &claim.node)?
                }
                stored => stored,
            };
            all.push(SlotData {
                slot: slot.number,
                source: claim.source,
                hostname: view
                    .node(&claim.node)
                    .map_or(claim.hostname, |it| host(it).to_owned()),
                node_id: claim.node,
                left_on: claim.left_on.into_values().collect(),
                move_failed: moving.as_ref().is_some_and(DataMove::has_failed),
                move_status: moving.map(|it| it.status(view)).unwrap_or_default(),
            });
        }
    }
    Ok(all)
}

/// The move that the data mover is about to store, so that a client sees it as soon as its drain is acknowledged.
fn due_move(view: &View, slot: &DataSlot, node: &str) -> Read<Option<DataMove>> {
    if view.node(node).is_none_or(|it| is_down(it)) || !is_excluded(view, slot, node) {
        return Ok(None);
    }
    let group = Group::of(view, vec![slot.clone()], node)?;
    Ok(group
        .must_leave(view)
        .then(|| group.new_move(group.choose_target(view, ""), 0)))
}

/// Says which existing data a service that is not stored like this would get, and which data would move.
#[must_use]
pub fn preview(view: &View, service: &Service) -> Vec<String> {
    let slots = DataSlot::all_of(view, &Arc::new(service.clone()));
    let of_slot = |it| preview_slot(view, it).unwrap_or_else(|error| vec![error.to_string()]);
    let mut lines: Vec<String> = slots
        .iter()
        .filter(|it| it.is_wanted(view))
        .flat_map(of_slot)
        .collect();
    lines.dedup();
    lines
}

fn preview_slot(view: &View, slot: &DataSlot) -> Read<Vec<String>> {
    let is_allowed = |node: &Node| meets_constraints(node, &task_spec(&slot.service));
    let is_new = view.service(&slot.service.id).is_none();
    let mut lines = Vec::new();
    for data in &slot.uses {
        let (claim, is_news) = match find(view, slot, data, &is_allowed, 0)? {
            Found::Own(claim) => (claim, is_new),
            Found::Existing(claim) => (claim, true),
            Found::Hint(_) | Found::Nothing => continue,
        };
        let group = Group::of(view, vec![slot.clone()], &claim.node)?;
        if group.must_leave(view) {
            let moving = group.new_move(group.choose_target(view, ""), 0);
            lines.push(match hostname(view, &moving.to) {
                "" => moving.status(view),
                to => format!("moves {} from {} to {to}", moving.subject(), claim.hostname),
            });
            let others = group
                .slots
                .values()
                .filter(|it| it.service.id != slot.service.id && !moving.to.is_empty());
            lines.extend(others.map(|it| format!("restarts {}, which moves with it", it.name())));
            break;
        } else if is_news {
            lines.push(format!(
                "uses {} on {}",
                describe(&claim.source),
                claim.hostname
            ));
        }
    }
    Ok(lines)
}
