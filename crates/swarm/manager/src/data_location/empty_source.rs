//! Refuses a spec that mounts an empty source where a service has its data.

use std::path::Path;

use skep_lease::replica_set::mounts;
use skep_lease::{ReplicaSet, VolumeRecord as _};
use skep_objects::DATA_LEAVE_LABEL;
use skep_objects::labels::data::sources_to_leave;
use skep_objects::local_data::storage::Storage;
use skep_objects::swarmkit::{Mount, Service, ServiceSpec};
use skep_store::{StoreObject as _, View};

use super::claim::Claim;
use super::copied_mounts::keep_for_docker;
use super::inventory::{NodeVolume, PathSearch};
use super::mounts::expand;
use super::names::{Read, describe, is_path};
use super::slot::DataSlot;
use crate::volumes::replicated::named;

/// The error says why the stored service of this name cannot get this spec.
pub fn refuse_empty_source(view: &View, spec: &ServiceSpec) -> Result<(), String> {
    let refusal = refusal(view, spec).map_err(|error| error.to_string())?;
    refusal.map_or(Ok(()), Err)
}

fn refusal(view: &View, spec: &ServiceSpec) -> Read<Option<String>> {
    let name = spec.annotations.as_ref().map_or("", |own| &own.name);
    let Some(service) = view.service_by_name(name) else {
        return Ok(None);
    };
    let Some(current) = &service.spec else {
        return Ok(None);
    };
    let mut spec = spec.clone();
    keep_for_docker(&mut spec, current);
    let new_mounts = mounts(spec.task.as_deref());
    let is_kept = |old: &Mount| new_mounts.iter().any(|new| source(new) == source(old));
    for old in mounts(current.task.as_deref()) {
        if is_kept(old) {
            continue;
        }
        let Some(new) = successor(old, mounts(current.task.as_deref()), new_mounts) else {
            continue;
        };
        let slots = DataSlot::all_of(view, service);
        for number in slots.iter().map(|slot| slot.number).chain([1]) {
            let old_source = expand(service, number, source(old));
            let new_source = expand(service, number, source(new));
            if may_leave(service, number, &spec, &old_source) {
                continue;
            }
            if is_data(view, service, number, &old_source)? && !has_files(view, &new_source)? {
                return Ok(Some(explain(name, old, &new_source)));
            }
        }
    }
    Ok(None)
}

/// Whether the operator has given up this volume or path of a slot.
pub(super) fn may_leave(service: &Service, slot: u64, spec: &ServiceSpec, source: &str) -> bool {
    let listed = sources_to_leave(spec);
    listed
        .iter()
        .any(|name| expand(service, slot, name) == source)
}

fn source(mount: &Mount) -> &str {
    Storage::of_mount(mount).1
}

/// The new mount at the old one's target, or else above or below it, as when an image changes its data directory.
fn successor<'a>(old: &Mount, before: &[Mount], after: &'a [Mount]) -> Option<&'a Mount> {
    let target = Path::new(&old.target);
    let at_target = after.iter().find(|new| Path::new(&new.target) == target);
    at_target.or_else(|| {
        let mut added = after.iter().filter(|new| !before.contains(new));
        added.find(|new| {
            target.starts_with(&new.target) || Path::new(&new.target).starts_with(target)
        })
    })
}

fn is_data(view: &View, service: &Service, slot: u64, source: &str) -> Read<bool> {
    let claim = Claim::stored(view, source, service.name(), slot)?;
    let claim = claim.and_then(|claim| claim.effective(view));
    Ok(claim.is_some_and(|claim| claim.is_data) || is_used_replicated_volume(view, source))
}

/// False also if the managers cannot tell.
fn has_files(view: &View, source: &str) -> Read<bool> {
    if Claim::on(view, source)?.iter().any(|claim| claim.is_data) {
        return Ok(true);
    }
    if is_path(source) {
        let answers = PathSearch::of(view, source)?.unwrap_or_default().answers;
        return Ok(answers.values().flatten().any(|content| !content.is_empty));
    }
    let copies = NodeVolume::local(view, source)?;
    Ok(copies.iter().any(|copy| !copy.content.is_empty) || is_used_replicated_volume(view, source))
}

fn is_used_replicated_volume(view: &View, name: &str) -> bool {
    let state = named(view, name).and_then(|volume| ReplicaSet::of(volume).ok()?);
    state.is_some_and(|state| state.is_made)
}

fn explain(service: &str, old: &Mount, new_source: &str) -> String {
    let new = match new_source {
        "" => "a mount without a source".to_owned(),
        source => describe(source),
    };
    format!(
        "service {service} has its data in {}, and would get {new} in its place, which is not known to have files. \
         To allow that, set the label {DATA_LEAVE_LABEL}={}",
        describe(source(old)),
        source(old)
    )
}
