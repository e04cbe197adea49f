//! Finds a slot's data among what the nodes have, and records where its tasks run.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use skep_lease::replica_set::mounts;
use skep_objects::swarmkit::{Node, Task, node_status::State};
use skep_objects::volume_moves::Content;
use skep_store::records::NamedRecord as _;
use skep_store::{StoreObject as _, Tx, TxError, View};

use super::claim::{Claim, Tentative};
use super::inventory::{Inventory, NodeVolume, PathSearch};
use super::names::{Read, hostname, is_path, is_per_node};
use super::slot::{DataSlot, DataUse};
use crate::transitions::is_live;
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
        let successor = successor(view, slot, &own)?;
        return Ok(match successor {
            Some(node) => Found::Existing(own.at(view, &node, now)),
            None => Found::Own(own),
        });
    }
    // It keeps the work for a large service linear.
    let may_have_own = data.is_required
        || is_path(&data.source) && slot.number == 1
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
            ..other.clone()
        }));
    }
    let copies = unused_copies(view, slot, &data.source)?;
    let is_everywhere = is_path(&data.source) && copies.len() == view.count::<Node>();
    let mut allowed = copies.iter();
    let best = allowed.find(|(node, _)| view.node(node).is_some_and(|it| is_allowed(it)));
    Ok(match (best, other.filter(|_| data.is_required)) {
        (Some((node, content)), _) if data.is_required && !content.is_empty => {
            Found::Existing(first_claim(view, slot, data, node, now)?)
        }
        (_, Some(other)) => Found::Hint(other.node.clone()),
        (Some((node, _)), _) if !is_everywhere => Found::Hint(node.clone()),
        _ => Found::Nothing,
    })
}

/// Drops the claim on a directory that an operator has since moved to another node.
fn valid(view: &View, claim: Option<Claim>) -> Read<Option<Claim>> {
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

/// The node that now has the data of a lost one: the same host after it has joined again, or one to which a backup of a
/// removed node's volume was restored.
fn successor(view: &View, slot: &DataSlot, claim: &Claim) -> Read<Option<String>> {
    let node = view.node(&claim.node);
    if node.is_some_and(|it| state(it) != State::Down) {
        return Ok(None);
    }
    let copies = unused_copies(view, slot, &claim.source)?.into_iter();
    let ranked = copies
        .filter(|it| it.0 != claim.node)
        .filter_map(|(other, content)| {
            let is_same_host = hostname(view, &other) == claim.hostname;
            let is_newer = content.modified >= claim.since && !claim.left_on.contains_key(&other);
            let fits = match node {
                Some(_) => is_same_host && is_newer,
                None => is_same_host || is_newer,
            };
            fits.then_some((!is_same_host, other))
        });
    Ok(ranked.min_by_key(|it| it.0).map(|it| it.1))
}

/// The nodes that have the source and no other user of it, the most recently changed first.
fn unused_copies(view: &View, slot: &DataSlot, source: &str) -> Read<Vec<(String, Content)>> {
    let volumes = NodeVolume::local(view, source)?.into_iter();
    let mut copies: BTreeMap<_, _> = volumes.map(|it| (it.node, it.content)).collect();
    let answers = PathSearch::of(view, source)?
        .into_iter()
        .flat_map(|it| it.answers);
    copies.extend(answers.filter_map(|(node, content)| Some((node, content?))));
    for claim in Claim::on(view, source)? {
        let is_own = claim.service == slot.service.name() && claim.slot == slot.number;
        if let Some(tentative) = claim.tentative.as_ref().filter(|_| is_own) {
            copies.retain(|node, _| !tentative.tried.contains(node));
        } else if !is_own && !is_path(source) && DataSlot::of_claim(view, &claim).is_some() {
            let is_shared = slot.use_of(source).is_some_and(|it| it.is_shared);
            copies.retain(|node, _| is_shared || *node != claim.node);
        }
    }
    copies.retain(|node, _| view.node(node).is_some());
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

fn new_claim(view: &View, slot: &DataSlot, source: &str, node: &str, now: i64) -> Claim {
    let claim = Claim {
        source: source.to_owned(),
        service: slot.service.name().to_owned(),
        slot: slot.number,
        ..Claim::default()
    };
    claim.at(view, node, now)
}

/// Nothing proves which of several unused copies is the right one, so the others are reported.
fn first_claim(view: &View, slot: &DataSlot, data: &DataUse, node: &str, now: i64) -> Read<Claim> {
    let mut claim = new_claim(view, slot, &data.source, node, now);
    if !data.is_required {
        return Ok(claim);
    }
    let mut copies = unused_copies(view, slot, &data.source)?;
    copies.retain(|(_, it)| !it.is_empty);
    let own = copies.iter().find(|it| it.0 == node).map(|it| it.1);
    claim.began_empty = own.is_none();
    for (other, content) in &copies {
        let is_shared_storage = is_path(&data.source) && Some(*content) == own;
        let is_used = tasks_with(view, &data.source, other).next().is_some();
        if other != node && !is_shared_storage && !is_used {
            claim
                .left_on
                .insert(other.clone(), hostname(view, other).to_owned());
        }
    }
    Ok(claim)
}

/// Records the node that a task was assigned to, and the data that it does not get there.
pub fn note_assignment(tx: &mut Tx, slot: &DataSlot, task: &Task) -> Result<(), TxError> {
    slot.uses.iter().try_for_each(|it| note(tx, slot, it, task))
}

fn note(tx: &mut Tx, slot: &DataSlot, data: &DataUse, task: &Task) -> Result<(), TxError> {
    let (node, now) = (task.node_id.as_str(), tx.now().seconds);
    let stored = Claim::stored(tx, &data.source, slot.service.name(), slot.number)?;
    let previous = valid(tx, slot.claim(tx, &data.source)?)?;
    let failed = stored.filter(|it| Some(it) != previous.as_ref());
    let mut tried = failed.and_then(|it| it.tentative).unwrap_or_default().tried;
    let previous = previous.map(|it| Claim {
        tentative: None,
        ..it
    });
    let mut claim = match &previous {
        Some(previous) if previous.node == node => return previous.put(tx),
        // A one-off task does not take its service along.
        Some(_) if task.service_id != slot.service.id => return Ok(()),
        Some(previous) => {
            let mut claim = previous.clone().at(tx, node, now);
            // Any other path is on the new node too, or the task is rejected there.
            // A volume that is named after its node is not meant to follow the task.
            if data.is_required || !(is_path(&data.source) || is_per_node(&data.source)) {
                claim
                    .left_on
                    .insert(previous.node.clone(), previous.hostname.clone());
            }
            claim
        }
        None => first_claim(tx, slot, data, node, now)?,
    };
    tried.insert(node.to_owned());
    claim.tentative = Some(Tentative {
        task: task.id.clone(),
        has_failed: false,
        previous: previous.map(Box::new),
        tried,
    });
    claim.put(tx)
}

/// Records that a task could not start, if it was the slot's first on its node.
pub fn note_rejection(tx: &mut Tx, slot: &DataSlot, task: &str) -> Result<(), TxError> {
    for data in &slot.uses {
        if let Some(mut claim) = Claim::stored(tx, &data.source, slot.service.name(), slot.number)?
            && let Some(tentative) = claim.tentative.as_mut().filter(|it| it.task == task)
        {
            tentative.has_failed = true;
            claim.put(tx)?;
        }
    }
    Ok(())
}

/// Like [`note_assignment`], for a task that has its node from an older leader, or from before its data counted as local.
pub fn learn(tx: &mut Tx, slot: &DataSlot, task: &Task) -> Result<(), TxError> {
    let node = task.node_id.as_str();
    for data in &slot.uses {
        let stored = Claim::stored(tx, &data.source, slot.service.name(), slot.number)?;
        let is_known = stored
            .as_ref()
            .is_some_and(|it| it.node == node || !is_live(task) || task.has_stopped());
        let is_volume = !is_path(&data.source) && !is_per_node(&data.source);
        let is_absent = || -> Read<bool> {
            let has_reported = Inventory::of(tx, node)?.is_some();
            Ok(match is_volume {
                true => has_reported && !NodeVolume::is_on(tx, &data.source, node),
                false => {
                    data.is_shared
                        && mounts(task.spec.as_deref())
                            .iter()
                            .all(|it| it.source != data.source)
                }
            })
        };
        if is_known || is_absent()? {
            continue;
        }
        match stored {
            Some(_) => note(tx, slot, data, task)?,
            None => new_claim(tx, slot, &data.source, node, tx.now().seconds).put(tx)?,
        }
    }
    Ok(())
}
