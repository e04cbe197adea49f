//! Slots that wait for their data, or have started without it.

use std::collections::BTreeSet;

use skep_manager::local_data::{
    Claim, DataSlot, Inventory, NodeVolume, argument_for, describe, hostname, is_path, may_turn_up,
};
use skep_manager::support::is_down;
use skep_objects::problems::{Problem, list};
use skep_store::{StoreObject as _, View};

use super::problem;

/// The most urgent problem of a claim.
pub fn of_claim(view: &View, slot: &DataSlot, claim: &Claim) -> Option<Problem> {
    vanished(view, slot, claim)
        .or_else(|| left_behind(view, slot, claim))
        .or_else(|| replaced(view, slot, claim))
        .or_else(|| lost(view, slot, claim))
}

/// What `service ps` says about a task that runs without data to which it could return.
pub fn started_without(view: &View, slot: &DataSlot, claim: &Claim) -> Option<String> {
    let nodes = nodes_with_old_data(view, claim);
    if nodes.is_empty() {
        let old = replaced_claim(view, slot, claim)?;
        return Some(sentence(&old.source, [old.host(view).as_str()]));
    }
    Some(sentence(
        &claim.source,
        nodes.iter().map(|node| hostname(view, node)),
    ))
}

fn sentence<'a>(source: &str, hosts: impl IntoIterator<Item = &'a str>) -> String {
    format!(
        "started without {} on {}",
        describe(source),
        list(hosts.into_iter())
    )
}

fn about(slot: &DataSlot, claim: &Claim, is_bad: bool) -> Problem {
    problem(
        is_bad,
        format!("data of {}: {}", slot.name(), claim.source),
        [slot],
    )
}

/// The command that makes the slot use what a node has.
fn choose(view: &View, slot: &DataSlot, node: &str) -> String {
    let node = view
        .node(node)
        .filter(|node| !is_down(node))
        .map_or("NODE", |node| argument_for(view, &node.id));
    format!("`skep service move --no-copy {} {node}`", slot.name())
}

fn vanished(view: &View, slot: &DataSlot, claim: &Claim) -> Option<Problem> {
    claim.vanished?;
    if may_turn_up(view, claim).ok()? {
        return None;
    }
    let volume = &claim.source;
    Some(Problem {
        text: format!(
            "The volume {volume} of {} has vanished from {}",
            slot.name(),
            claim.host(view)
        ),
        why: "the node lacks it, and no `volume rm` was reported".to_owned(),
        advice: format!(
            "bring it back, for example with `skep volume restore {volume} REPOSITORY`. {} starts without it",
            choose(view, slot, &claim.node)
        ),
        ..about(slot, claim, true)
    })
}

/// The nodes that the slot can return to. A removed one counts if its host has joined again with the data.
fn nodes_with_old_data<'a>(view: &'a View, claim: &'a Claim) -> Vec<&'a str> {
    let has_data = |node: &str| {
        let volume = NodeVolume::of(view, &claim.source, node).ok().flatten();
        let has_files = volume.is_some_and(|volume| !volume.content.is_empty);
        node != claim.node && (is_path(&claim.source) || has_files)
    };
    let current_node = |(node, host): (&'a String, &String)| {
        if view.node(node).is_some() {
            // dockerd and earlier releases report no volumes.
            let is_unknown = matches!(Inventory::of(view, node), Ok(None));
            return (is_unknown || has_data(node)).then_some(node.as_str());
        }
        let mut all = view.nodes().map(|node| node.id.as_str());
        all.find(|node| hostname(view, node) == host && has_data(node))
    };
    let nodes = BTreeSet::from_iter(claim.left_on.iter().filter_map(current_node));
    nodes.into_iter().collect()
}

fn left_behind(view: &View, slot: &DataSlot, claim: &Claim) -> Option<Problem> {
    let there = *nodes_with_old_data(view, claim).first()?;
    let name = slot.name();
    // Each of several replicas may have a volume that the others can replace.
    let is_bad = slot.use_of(&claim.source)?.is_data() || name == slot.service.name();
    Some(Problem {
        text: format!("{name} has {}", started_without(view, slot, claim)?),
        why: format!("it uses another one on {}", claim.host(view)),
        advice: format!(
            "choose the data that counts: {} returns to the old data if that node is up and active, and {} keeps the new. Neither deletes anything",
            choose(view, slot, there),
            choose(view, slot, &claim.node)
        ),
        ..about(slot, claim, is_bad)
    })
}

/// The claim on data that still exists, and in whose place the slot has begun with an empty source.
fn replaced_claim(view: &View, slot: &DataSlot, claim: &Claim) -> Option<Claim> {
    let mut unmounted = claim
        .replaces
        .iter()
        .filter(|source| slot.use_of(source).is_none());
    // The doctor lists unreadable records separately.
    unmounted.find_map(|source| slot.claim(view, source).ok()?)
}

fn replaced(view: &View, slot: &DataSlot, claim: &Claim) -> Option<Problem> {
    let old = replaced_claim(view, slot, claim)?;
    Some(Problem {
        text: format!(
            "{} has {}",
            slot.name(),
            sentence(&old.source, [old.host(view).as_str()])
        ),
        why: format!(
            "a deployment has replaced it by {}, which was empty",
            describe(&claim.source)
        ),
        advice: format!(
            "mount {} again to return to the old data. {} keeps the new. Neither deletes anything",
            old.source,
            choose(view, slot, &claim.node)
        ),
        ..about(slot, claim, true)
    })
}

/// For data that no node has any longer. It is a warning, because there is nothing left to choose.
fn lost(view: &View, slot: &DataSlot, claim: &Claim) -> Option<Problem> {
    // A service that was created since then has lost nothing.
    if slot.service.created_at()?.seconds > claim.since {
        return None;
    }
    let (node, _) = claim.left_on.first_key_value()?;
    let why = if view.node(node).is_some() {
        "that volume has vanished"
    } else {
        "that node was removed"
    };
    let hosts = claim.hosts_left(view);
    let hosts = hosts.iter().map(String::as_str);
    Some(Problem {
        text: format!("{} has {}", slot.name(), sentence(&claim.source, hosts)),
        why: why.to_owned(),
        advice: format!(
            "restore a backup if you need the data. {} ends this warning",
            choose(view, slot, &claim.node)
        ),
        ..about(slot, claim, false)
    })
}
