//! Finds the volume of a slot that a dockerd has left without a running task: the copy that was changed last.

use std::collections::BTreeSet;

use skep_objects::problems::list;
use skep_objects::swarmkit::{Node, node_status::State};
use skep_store::View;

use super::claim::Claim;
use super::inventory::Inventory;
use super::mounts::DataUse;
use super::names::{Read, describe, hostname, is_group};
use super::search::{new_claim, unused_copies};
use super::slot::DataSlot;
use super::takeover::Takeover;
use crate::volumes::replicated::state;

#[derive(Debug)]
pub(super) enum LastCopy {
    Found(Box<Claim>),
    /// It may be on a node that has not said what it has. With the reason for the task's status.
    Unknown(String),
}

/// Whether this rule decides where the slot's volume is.
pub fn applies(view: &View, slot: &DataSlot, data: &DataUse) -> Read<bool> {
    let is_volume = data.is_data() && !data.is_host_path && !is_group(&data.source);
    Ok(is_volume
        && slot.claim(view, &data.source)?.is_none()
        && Takeover::found_stopped(view, slot)?)
}

/// `None` if no node has a copy. `is_allowed` says whether a node meets the slot's constraints.
pub(super) fn find(
    view: &View,
    slot: &DataSlot,
    data: &DataUse,
    is_allowed: &dyn Fn(&Node) -> bool,
    now: i64,
) -> Read<Option<LastCopy>> {
    let mut dockerds = Vec::new();
    let mut unasked = BTreeSet::new();
    for node in view.nodes().filter(|node| is_allowed(node)) {
        if node.runs_dockerd() {
            dockerds.push(&**node);
        } else if state(node) == State::Down {
            unasked.insert(node.id.clone());
        } else if Inventory::is_due(view, node)? {
            let host = hostname(view, &node.id);
            let why = format!("waiting for {host} to report its volumes");
            return Ok(Some(LastCopy::Unknown(why)));
        }
    }
    let mut copies = unused_copies(view, slot, &data.source)?.into_iter();
    let newest = copies.find(|(node, content)| {
        let is_current = view
            .node(node)
            .is_some_and(|node| is_allowed(node) && !node.runs_dockerd());
        is_current && !content.is_empty
    });
    let (node, changed) = match (newest, dockerds.as_slice()) {
        (None, []) => return Ok(None),
        (None, [only]) if state(only) != State::Down => (only.id.clone(), now),
        (Some((node, content)), []) => (node, content.modified),
        _ => return Ok(Some(LastCopy::Unknown(choice(view, slot, data, &dockerds)))),
    };
    unasked.remove(&node);
    // A copy that these nodes report later is compared with `since`.
    Ok(Some(LastCopy::Found(Box::new(Claim {
        since: changed,
        unasked,
        is_inherited: true,
        ..new_claim(view, slot, &data.source, &node, now)
    }))))
}

fn choice(view: &View, slot: &DataSlot, data: &DataUse, dockerds: &[&Node]) -> String {
    format!(
        "the newest {} may be on a node that runs Docker: {}. Migrate or remove those nodes, or choose one with \
         `skep service move --no-copy {} NODE`",
        describe(&data.source),
        list(dockerds.iter().map(|node| hostname(view, &node.id))),
        slot.name()
    )
}
