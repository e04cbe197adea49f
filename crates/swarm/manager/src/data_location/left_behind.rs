//! The data that a slot had, and that a new spec no longer mounts.

use std::collections::BTreeSet;

use skep_lease::replica_set::mounts;
use skep_objects::local_data::storage::Storage;
use skep_objects::swarmkit::{Service, ServiceSpec, Task, TaskSpec};
use skep_store::View;

use super::claim::{Claim, has_never_run};
use super::copied_mounts::keep_for_docker;
use super::empty_source::may_leave;
use super::mounts::expand;
use super::names::{Read, describe};
use super::placement::last_placed;
use super::slot::DataSlot;

/// A sentence for each volume or directory that the stored service would leave behind with this spec.
pub fn warnings(view: &View, spec: &ServiceSpec) -> Read<Vec<String>> {
    let name = spec
        .annotations
        .as_ref()
        .map_or("", |annotations| &annotations.name);
    let Some(service) = view.service_by_name(name) else {
        return Ok(Vec::new());
    };
    let current = service.spec.as_ref().and_then(|spec| spec.task.as_deref());
    let mut spec = spec.clone();
    if let Some(old) = &service.spec {
        keep_for_docker(&mut spec, old);
    }
    let mut lines = BTreeSet::new();
    for slot in DataSlot::all_of(view, service) {
        for claim in dropped(view, &slot, current, spec.task.as_deref())? {
            lines.insert(format!(
                "{name} no longer mounts {}, whose data stays on {}",
                describe(&claim.source),
                claim.hostname
            ));
        }
    }
    Ok(lines.into_iter().collect())
}

/// The sources of the data that the slot had before this task, which does not mount them. Those that the operator has given up are left out.
pub(super) fn dropped_by(view: &View, slot: &DataSlot, task: &Task) -> Read<BTreeSet<String>> {
    let earlier = slot
        .tasks(view)
        .filter(|other| other.id != task.id && !has_never_run(other));
    // The history of tasks may be turned off.
    let previous_spec = || slot.service.previous_spec.as_ref()?.task.as_deref();
    let old = last_placed(earlier)
        .and_then(|last| last.spec.as_deref())
        .or_else(previous_spec);
    let claims = dropped(view, slot, old, task.spec.as_deref())?;
    let spec = slot.service.spec.as_ref();
    let sources = claims.into_iter().map(|claim| claim.source);
    Ok(sources
        .filter(|source| {
            !spec.is_some_and(|spec| may_leave(&slot.service, slot.number, spec, source))
        })
        .collect())
}

fn dropped(
    view: &View,
    slot: &DataSlot,
    old: Option<&TaskSpec>,
    new: Option<&TaskSpec>,
) -> Read<Vec<Claim>> {
    let before = sources(&slot.service, slot.number, old);
    let after = sources(&slot.service, slot.number, new);
    let mut claims = Vec::new();
    for source in before.difference(&after) {
        claims.extend(slot.claim(view, source)?.filter(|claim| claim.is_data));
    }
    Ok(claims)
}

fn sources(service: &Service, number: u64, spec: Option<&TaskSpec>) -> BTreeSet<String> {
    let templates = mounts(spec).iter().map(|mount| Storage::of_mount(mount).1);
    templates
        .map(|template| expand(service, number, template))
        .collect()
}
