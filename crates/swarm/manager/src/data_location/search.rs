//! Finds a slot's data among what the nodes have.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use skep_lease::replica_set::mounts;
use skep_objects::swarmkit::{Node, Task, node_status::State};
use skep_objects::volume_moves::Content;
use skep_store::{StoreObject as _, View};

use super::claim::Claim;
use super::inventory::{Inventory, NodeVolume, PathSearch};
use super::mounts::DataUse;
use super::names::{Read, hostname, is_path};
use super::slot::DataSlot;
use crate::volumes::replicated::state;

/// Where one volume or directory of a slot is.
#[derive(Debug, Clone)]
pub enum Found {
    /// The slot's stored claim.
    Own(Claim),
    /// The claim that the slot should get.
    Existing(Claim),
    /// The slot has no data yet, and this node suits it best.
    Hint(String),
    Nothing,
}

/// `is_allowed` says whether a node meets the slot's constraints.
pub fn find(
    view: &View,
    slot: &DataSlot,
    data: &DataUse,
    is_allowed: &dyn Fn(&Node) -> bool,
    now: i64,
) -> Read<Found> {
    if let Some(own) = valid(view, slot.claim(view, &data.source)?)? {
        let successor = successor(view, &own)?;
        return Ok(match successor {
            Some(node) => Found::Existing(Claim {
                lost_on: Some(own.node.clone()),
                ..own.at(view, &node, now)
            }),
            None => Found::Own(own),
        });
    }
    // It keeps the work for a large service linear.
    let may_have_own = data.is_data()
        || slot.number == 1
        || NodeVolume::has_at_least(view, &data.source, slot.number);
    if !may_have_own {
        return Ok(Found::Nothing);
    }
    let mut others = Vec::new();
    for claim in Claim::on(view, &data.source)? {
        others.extend(valid(view, claim.effective(view))?);
    }
    let is_used = |it: &Claim| DataSlot::of_claim(view, it).is_some();
    let other = others.iter().max_by_key(|it| (is_used(it), it.since));
    if let Some(other) = other.filter(|_| data.is_shared) {
        let (service, slot) = (slot.service.name().to_owned(), slot.number);
        return Ok(Found::Existing(Claim {
            service,
            slot,
            tentative: None,
            replaces: Default::default(),
            ..other.clone()
        }));
    }
    let copies = unused_copies(view, slot, &data.source)?;
    let is_everywhere = data.is_host_path && copies.len() == view.count::<Node>();
    let mut allowed = copies.iter();
    let best = allowed.find(|(node, _)| view.node(node).is_some_and(|it| is_allowed(it)));
    let joins_others = data.is_data() || !data.is_written && slot.number == 1;
    Ok(match (best, other.filter(|_| joins_others)) {
        (Some((node, content)), _) if data.is_data() && !content.is_empty => {
            Found::Existing(first_claim(view, slot, data, node, now)?)
        }
        (_, Some(other)) => Found::Hint(other.node.clone()),
        (Some((node, _)), _) if !is_everywhere => Found::Hint(node.clone()),
        _ => Found::Nothing,
    })
}

/// Drops the claim on a directory that an operator has since moved to another node.
pub(super) fn valid(view: &View, claim: Option<Claim>) -> Read<Option<Claim>> {
    let Some(claim) = claim else {
        return Ok(None);
    };
    let has_moved = PathSearch::of(view, &claim.source)?.is_some_and(|it| {
        let mut found = it.answers.values().flatten();
        it.begun > claim.since
            && it.answers.get(&claim.node) == Some(&None)
            && found.any(|it| !it.is_empty)
    });
    Ok((!has_moved).then_some(claim))
}

/// The node that has the data now, if the claim's node is lost or lacks it: the same host after it has joined again, or
/// the only one that got the volume later, from a backup or by a move that the managers have forgotten.
fn successor(view: &View, claim: &Claim) -> Read<Option<String>> {
    let node = view.node(&claim.node);
    let is_gone = node.is_none() || claim.vanished.is_some();
    if !is_gone && node.is_some_and(|node| state(node) != State::Down) {
        return Ok(None);
    }
    let mut later_copies = Vec::new();
    for (other, content) in copies(view, &claim.source)? {
        let is_newer = content.modified >= claim.since && !claim.left_on.contains_key(&other);
        let is_same_host = hostname(view, &other) == claim.hostname;
        let may_be_it = is_gone && is_same_host || is_newer && (is_gone || is_same_host);
        if !may_be_it
            || other == claim.node
            || content.is_empty
            || is_namesake(view, claim, &other)?
        {
            continue;
        }
        if is_same_host {
            return Ok(Some(other));
        }
        later_copies.push((other, content));
    }
    let Ok([(other, content)]) = <[_; 1]>::try_from(later_copies) else {
        return Ok(None);
    };
    // A container that is no task may be filling it.
    let is_complete = !content.is_used || tasks_with(view, &claim.source, &other).next().is_some();
    Ok(is_complete.then_some(other))
}

/// Whether a vanished volume may still be found without an operator.
pub fn may_turn_up(view: &View, claim: &Claim) -> Read<bool> {
    for node in view.nodes().filter(|node| state(node) != State::Down) {
        if Inventory::is_due(view, node)? {
            return Ok(true);
        }
    }
    Ok(successor(view, claim)?.is_some())
}

/// Whether what a node has under the name of a lost volume is another slot's own.
pub fn is_namesake(view: &View, lost: &Claim, node: &str) -> Read<bool> {
    let has_lost_it_too =
        |other: &Claim| other.vanished.is_some() || other.lost_on.as_ref() == Some(&lost.node);
    let only_reads = |other: &Claim| {
        let service = view.service_by_name(&other.service);
        let slot = service.and_then(|service| DataSlot::of_service(view, service, other.slot));
        slot.is_some_and(|slot| {
            slot.use_of(&other.source)
                .is_some_and(|data| !data.is_written)
        })
    };
    let mut others = Claim::on(view, &lost.source)?.into_iter();
    Ok(!is_path(&lost.source)
        && others
            .any(|other| other.node == node && !has_lost_it_too(&other) && !only_reads(&other)))
}

/// What the nodes have of a source, without the leftovers of moves.
pub(super) fn copies(view: &View, source: &str) -> Read<BTreeMap<String, Content>> {
    let volumes = NodeVolume::local(view, source)?.into_iter();
    let mut copies: BTreeMap<_, _> = volumes
        .map(|volume| (volume.node, volume.content))
        .collect();
    let answers = PathSearch::of(view, source)?
        .into_iter()
        .flat_map(|search| search.answers);
    copies.extend(answers.filter_map(|(node, content)| Some((node, content?))));
    for claim in Claim::on(view, source)? {
        copies.retain(|node, _| !claim.abandoned_copies.contains(node));
    }
    copies.retain(|node, _| view.node(node).is_some());
    Ok(copies)
}

/// The nodes that have the source and no other user of it, the most recently changed first.
pub(super) fn unused_copies(
    view: &View,
    slot: &DataSlot,
    source: &str,
) -> Read<Vec<(String, Content)>> {
    let mut copies = copies(view, source)?;
    for claim in Claim::on(view, source)? {
        let is_own = claim.service == slot.service.name() && claim.slot == slot.number;
        if let Some(tentative) = claim.tentative.as_ref().filter(|_| is_own) {
            copies.retain(|node, _| !tentative.tried.contains(node));
        } else if !is_own && !is_path(source) && DataSlot::of_claim(view, &claim).is_some() {
            let is_shared = slot.use_of(source).is_some_and(|it| it.is_shared);
            copies.retain(|node, _| is_shared || *node != claim.node);
        }
    }
    let mut copies: Vec<_> = copies.into_iter().collect();
    copies.sort_by_key(|(_, it)| (it.is_empty, Reverse(it.modified)));
    Ok(copies)
}

/// The tasks on a node that mount a volume or a path, and may still run.
pub fn tasks_with<'a>(
    view: &'a View,
    source: &'a str,
    node: &'a str,
) -> impl Iterator<Item = &'a Task> {
    let tasks = view.tasks_by_node(node).map(|it| &**it);
    tasks.filter(move |it| {
        !it.has_stopped()
            && mounts(it.spec.as_deref())
                .iter()
                .any(|it| it.source == source)
    })
}

pub fn new_claim(view: &View, slot: &DataSlot, source: &str, node: &str, now: i64) -> Claim {
    let claim = Claim {
        source: source.to_owned(),
        service: slot.service.name().to_owned(),
        slot: slot.number,
        ..Claim::default()
    };
    claim.at(view, node, now)
}

/// Nothing proves which of several unused copies is the right one, so the others are reported.
pub(super) fn first_claim(
    view: &View,
    slot: &DataSlot,
    data: &DataUse,
    node: &str,
    now: i64,
) -> Read<Claim> {
    let mut claim = new_claim(view, slot, &data.source, node, now);
    if !data.is_data() {
        return Ok(claim);
    }
    let mut copies = unused_copies(view, slot, &data.source)?;
    copies.retain(|(_, it)| !it.is_empty);
    let own = copies.iter().find(|it| it.0 == node).map(|it| it.1);
    claim.began_empty = own.is_none();
    for (other, content) in &copies {
        let is_shared_storage = data.is_host_path && Some(*content) == own;
        let is_used = tasks_with(view, &data.source, other).next().is_some();
        if other != node && !is_shared_storage && !is_used {
            claim
                .left_on
                .insert(other.clone(), hostname(view, other).to_owned());
        }
    }
    Ok(claim)
}
