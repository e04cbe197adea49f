//! Begins the move that `service move` asks for.

use std::collections::BTreeSet;
use std::sync::Arc;

use skep_objects::local_data::MoveRequest;
use skep_objects::swarmkit::Node;
use skep_objects::volume_moves::Phase;
use skep_store::records::NamedRecord as _;
use skep_store::{StoreObject as _, Tx, TxError, View};

use super::group::Group;
use super::no_copy::{self, FINISHING, NO_DATA};
use crate::control_error::ControlError;
use crate::data_location::data_move::DataMove;
use crate::data_location::names::{Read, describe};
use crate::data_location::slot::DataSlot;
use crate::volumes::replicated::host;

/// Stores a move in the place of any other of the same data. `request.node` is an id.
pub fn begin(tx: &mut Tx, service: &str, request: &MoveRequest) -> Result<(), ControlError> {
    let found = tx.service(service).cloned();
    let service = found.ok_or_else(|| ControlError::not_found("service", service))?;
    let found = tx.node(&request.node).cloned();
    let target = found.ok_or_else(|| ControlError::not_found("node", &request.node))?;
    let mut slots = DataSlot::all_of(tx, &service);
    slots.retain(|slot| {
        slot.is_wanted(tx) && request.slot.is_none_or(|number| number == slot.number)
    });
    let outcome = if are_apart(tx, &slots).map_err(TxError::from)? {
        Err("it has data on several nodes. Name one slot, as SERVICE.SLOT".to_owned())
    } else if request.no_copy {
        no_copy::settle(tx, &slots, &target)?
    } else {
        begin_copy(tx, slots, &target)?
    };
    outcome.map_err(|why| {
        let name = service.name();
        ControlError::Invalid(format!("cannot move {name} to {}: {why}", host(&target)))
    })
}

/// Whether the slots have their data on different nodes.
fn are_apart(view: &View, slots: &[DataSlot]) -> Read<bool> {
    let mut nodes = BTreeSet::new();
    for slot in slots {
        nodes.extend(main_node(view, slot)?);
    }
    Ok(nodes.len() > 1)
}

/// The node of the slot's strongest mount.
fn main_node(view: &View, slot: &DataSlot) -> Read<Option<String>> {
    let first = slot.claims(view)?.into_iter().next();
    Ok(first.map(|(_, claim)| claim.node))
}

/// The inner error is the reason for a refusal, which has to undo the transaction.
fn begin_copy(
    tx: &mut Tx,
    slots: Vec<DataSlot>,
    target: &Arc<Node>,
) -> Result<Result<(), String>, TxError> {
    let mut nodes = slots.iter().map(|slot| main_node(tx, slot).transpose());
    let Some(from) = nodes.find_map(|node| node).transpose()? else {
        return Ok(Err(NO_DATA.to_owned()));
    };
    let elsewhere = data_elsewhere(tx, &slots, &from)?;
    let group = Group::of(tx, slots, &from)?;
    let mut has_cancelled = false;
    for slot in group.slots.values() {
        let Some(other) = DataMove::of(tx, slot, &from)? else {
            continue;
        };
        // A client repeats its request after an election.
        if other.to == target.id && !other.skips_copy && other.phase != Phase::Failed {
            let repeated = DataMove {
                is_requested: true,
                failures: 0,
                ..other
            };
            return repeated.put(tx).map(Ok);
        }
        if other.blocks_tasks() {
            return Ok(Err(FINISHING.to_owned()));
        }
        other.remove(tx)?;
        has_cancelled = true;
    }
    let without_copy = |why: String| {
        let host = host(target);
        format!("{why}. With --no-copy it starts with whatever data {host} has")
    };
    if from == target.id {
        if group.must_leave(tx) {
            let why = "it is drained, or does not meet the constraints";
            return Ok(Err(why.to_owned()));
        }
        let unsettled = elsewhere.filter(|_| !has_cancelled);
        return Ok(unsettled.map(without_copy).map_or(Ok(()), Err));
    }
    if let Some(why) = group.refusal(tx, target) {
        return Ok(Err(why));
    }
    let obstacle = elsewhere
        .or_else(|| group.source_obstacle(tx))
        .or_else(|| group.target_obstacle(tx, target));
    if let Some(why) = obstacle {
        return Ok(Err(without_copy(why)));
    }
    let moving = DataMove {
        is_requested: true,
        ..group.new_move(Ok(target.id.clone()), tx.now().seconds)
    };
    moving.put(tx).map(Ok)
}

/// Names data of the slots that a copy from the node would leave out.
fn data_elsewhere(view: &View, slots: &[DataSlot], node: &str) -> Read<Option<String>> {
    for slot in slots {
        for (data, claim) in slot.claims(view)? {
            if data.is_data() && claim.node != node {
                let source = describe(&claim.source);
                return Ok(Some(format!("{source} is on {}", claim.host(view))));
            }
        }
    }
    Ok(None)
}
