//! What clients are told about a service's mounts: their kinds, where they are, and what a spec would do with them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use skep_lease::replica_set::mounts;
use skep_objects::local_data::kind::MountKind;
use skep_objects::local_data::{MountPlace, SlotData};
use skep_objects::swarmkit::{Node, Service};
use skep_store::View;

use super::exclusion::exclusion;
use super::group::Group;
use crate::data_location::data_move::DataMove;
use crate::data_location::left_behind;
use crate::data_location::mounts::SlotMounts;
use crate::data_location::names::{Read, describe, hostname};
use crate::data_location::search::{Found, find};
use crate::data_location::slot::DataSlot;
use crate::orchestrator::service::{meets_constraints, task_spec};

/// The kind and the nodes of each of the service's mounts.
pub fn mount_places(view: &View, service: &Arc<Service>) -> Read<Vec<MountPlace>> {
    let spec = task_spec(service);
    let mut slots = DataSlot::all_of(view, service);
    slots.retain(|slot| slot.is_wanted(view));
    let mut places = Vec::new();
    for mount in mounts(Some(&spec)) {
        let mut hosts_by_kind: BTreeMap<MountKind, BTreeSet<String>> = BTreeMap::new();
        for slot in &slots {
            let data = SlotMounts::new(view, service, slot.number, Some(&spec)).use_of(mount);
            let claim = slot
                .claim(view, &data.source)?
                .filter(|_| data.kind != MountKind::NotLocal);
            hosts_by_kind
                .entry(data.kind)
                .or_default()
                .extend(claim.map(|claim| claim.host(view)));
        }
        if slots.is_empty() {
            hosts_by_kind.insert(MountKind::NotLocal, BTreeSet::new());
        }
        places.extend(
            hosts_by_kind
                .into_iter()
                .rev()
                .map(|(kind, hosts)| MountPlace {
                    target: mount.target.clone(),
                    source: mount.source.clone(),
                    kind,
                    hostnames: hosts.into_iter().collect(),
                }),
        );
    }
    Ok(places)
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
                hostname: claim.host(view),
                left_on: claim.hosts_left(view),
                source: claim.source,
                node_id: claim.node,
                move_failed: moving.as_ref().is_some_and(DataMove::has_failed),
                is_stopped: moving.as_ref().is_some_and(|moving| moving.stops_tasks),
                move_status: moving.map(|it| it.status(view)).unwrap_or_default(),
            });
        }
    }
    Ok(all)
}

/// The move that the data mover is about to store, so that a client sees it as soon as its drain is acknowledged.
fn due_move(view: &View, slot: &DataSlot, node: &str) -> Read<Option<DataMove>> {
    if exclusion(view, slot, node).is_none() {
        return Ok(None);
    }
    Group::of(view, vec![slot.clone()], node)?.needed_move(view, 0)
}

/// For a service that is not stored like this: which existing data it would get or leave
/// behind, and which data would move.
#[must_use]
pub fn preview(view: &View, service: &Service) -> Vec<String> {
    preview_lines(view, &Arc::new(service.clone())).unwrap_or_else(|error| vec![error.to_string()])
}

fn preview_lines(view: &View, service: &Arc<Service>) -> Read<Vec<String>> {
    let mut lines = Vec::new();
    for slot in DataSlot::all_of(view, service) {
        if slot.is_wanted(view) {
            lines.extend(preview_slot(view, &slot)?);
        }
    }
    lines.dedup();
    if let Some(spec) = &service.spec {
        lines.extend(left_behind::warnings(view, spec)?);
    }
    Ok(lines)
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
        if let Some(moving) = group.needed_move(view, 0)? {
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
                claim.host(view)
            ));
        }
    }
    Ok(lines)
}
