//! Begins the move that `service move` asks for.

use std::sync::Arc;

use skep_objects::local_data::MoveRequest;
use skep_objects::swarmkit::Service;
use skep_objects::volume_moves::Phase;
use skep_store::records::NamedRecord as _;
use skep_store::{StoreObject as _, Tx, TxError};

use super::group::Group;
use super::places::locate;
use crate::control_error::ControlError;
use crate::data_location::data_move::DataMove;
use crate::data_location::last_copy;
use crate::data_location::search::new_claim;
use crate::data_location::slot::DataSlot;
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
    if request.no_copy {
        claim_unlocated(tx, &service, request)?;
    }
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
            claim.accept(tx.now().seconds);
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

/// Takes the operator's choice for the volumes whose newest copy the managers have not found yet.
fn claim_unlocated(
    tx: &mut Tx,
    service: &Arc<Service>,
    request: &MoveRequest,
) -> Result<(), TxError> {
    let mut slots = DataSlot::all_of(tx, service);
    slots.retain(|slot| request.slot.is_none_or(|number| number == slot.number));
    for slot in &slots {
        for data in &slot.uses {
            if last_copy::applies(tx, slot, data)? {
                new_claim(tx, slot, &data.source, &request.node, tx.now().seconds).put(tx)?;
            }
        }
    }
    Ok(())
}
