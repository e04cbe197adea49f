//! Refuses a spec that mounts an empty source where a service has its data.

use std::path::Path;

use skep_lease::replica_set::mounts;
use skep_lease::{ReplicaSet, VolumeRecord as _};
use skep_objects::DATA_LEAVE_LABEL;
use skep_objects::labels::data::sources_to_leave;
use skep_objects::local_data::storage::Storage;
use skep_objects::swarmkit::{Mount, Service, ServiceSpec, TaskState, mount::Type};
use skep_store::{StoreObject as _, View};

use super::claim::{Claim, has_never_run};
use super::copied_mounts::keep_for_docker;
use super::inventory::{NodeVolume, PathSearch, SharedPath};
use super::mounts::{expand, storage_of_volume};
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
    let present = mounts(current.task.as_deref());
    // The last update may have removed the mount that this one replaces.
    let previous = service
        .previous_spec
        .as_ref()
        .and_then(|spec| spec.task.as_deref());
    let removed = mounts(previous).iter().filter(|old| {
        let mut others = present.iter();
        others.all(|other| other.target != old.target && source(other) != source(old))
    });
    for old in present.iter().chain(removed) {
        let new = successor(old, present, new_mounts).filter(|new| files(new) != files(old));
        let Some(new) = new else {
            continue;
        };
        let slots = DataSlot::all_of(view, service);
        for number in slots.iter().map(|slot| slot.number).chain([1]) {
            let old_source = expand(service, number, source(old));
            if !may_leave(service, number, &spec, &old_source)
                && would_start_empty(view, (service, number), old, new)?
            {
                let new_source = expand(service, number, source(new));
                return Ok(Some(explain(name, old, &new_source, subpath(new))));
            }
        }
    }
    Ok(None)
}

/// Whether the slot has data in the old mount, and the new one is not known to have files.
fn would_start_empty(
    view: &View,
    (service, slot): (&Service, u64),
    old: &Mount,
    new: &Mount,
) -> Read<bool> {
    let old_source = expand(service, slot, source(old));
    let new_source = expand(service, slot, source(new));
    // The nodes report nothing about the parts of a volume.
    if old_source != new_source && has_files(view, &new_source)? {
        return Ok(false);
    }
    let claim = Claim::stored(view, &old_source, service.name(), slot)?;
    let claim = claim.and_then(|claim| claim.effective(view));
    if claim.is_some_and(|claim| claim.is_data)
        || is_used_replicated_volume(view, &old_source) != Ok(false)
    {
        return Ok(true);
    }
    // Nobody looks into remote storage. Another name may lead to the same files, but a new local volume has none of them.
    let mut tasks = view.tasks_by_service(&service.id);
    let has_run =
        tasks.any(|task| task.observed_state() >= TaskState::Running && !has_never_run(task));
    let is_remote = is_remote(view, old, &old_source) || SharedPath::is_known(view, &old_source);
    let is_new_local = new.source.is_empty() || storage(view, new, &new_source) == Storage::Volume;
    Ok(has_run && !old.readonly && is_remote && is_new_local)
}

/// Whether a mount is a cluster volume, or a named volume of a file server or a plugin.
fn is_remote(view: &View, mount: &Mount, source: &str) -> bool {
    let is_named_volume = mount.r#type() == Type::Volume && !source.is_empty();
    mount.r#type() == Type::Cluster
        || is_named_volume && storage(view, mount, source) == Storage::Other
}

fn storage(view: &View, mount: &Mount, source: &str) -> Storage {
    match Storage::of_mount(mount).0 {
        Storage::Volume => storage_of_volume(view, source, None),
        declared => declared,
    }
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

fn subpath(mount: &Mount) -> &str {
    mount
        .volume_options
        .as_ref()
        .map_or("", |options| &options.subpath)
}

/// What the container sees.
fn files(mount: &Mount) -> (&str, &Path) {
    (source(mount), Path::new(subpath(mount)))
}

/// The new mount at the old one's target. If the old source is gone, also one above or below it, as when an image changes its data directory.
fn successor<'a>(old: &Mount, before: &[Mount], after: &'a [Mount]) -> Option<&'a Mount> {
    let target = Path::new(&old.target);
    let at_target = after.iter().find(|new| Path::new(&new.target) == target);
    let is_kept = after.iter().any(|new| files(new) == files(old));
    at_target.or_else(|| {
        let mut added = after.iter().filter(|new| !is_kept && !before.contains(new));
        added.find(|new| {
            target.starts_with(&new.target) || Path::new(&new.target).starts_with(target)
        })
    })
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
    Ok(copies.iter().any(|copy| !copy.content.is_empty)
        || is_used_replicated_volume(view, source) == Ok(true))
}

/// Fails if the volume's state cannot be read.
fn is_used_replicated_volume(view: &View, name: &str) -> Result<bool, ()> {
    let state = named(view, name).map(|volume| ReplicaSet::of(volume));
    Ok(state
        .transpose()
        .map_err(drop)?
        .flatten()
        .is_some_and(|state| state.is_made))
}

fn explain(service: &str, old: &Mount, new_source: &str, subpath: &str) -> String {
    let new = match (new_source, subpath) {
        ("", _) => "a mount without a source".to_owned(),
        (source, "") => describe(source),
        (source, subpath) => format!("{subpath} in {}", describe(source)),
    };
    format!(
        "service {service} has its data in {}, and would get {new} in its place, which is not known to have files. \
         To allow that, set the label {DATA_LEAVE_LABEL}={}",
        describe(source(old)),
        source(old)
    )
}
