//! A service that dockerd has deployed without a digest gets none while neither it nor its image changes. The digest
//! alone would replace its tasks, and run finished ones again.

use skep_manager::local_data::Takeover;
use skep_objects::reference::Reference;
use skep_objects::swarmkit::ServiceSpec;

use super::implicit::what_replaces_tasks;
use super::lookup::Lookup;

const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// Takes back the digest that `spec` has just been given, together with the `warnings` about it, if it is not needed.
pub async fn keep_if_unchanged(
    lookup: &Lookup<'_>,
    spec: &mut ServiceSpec,
    old: Option<&ServiceSpec>,
    warnings: Vec<String>,
) -> Vec<String> {
    let Some(old) = old else {
        return warnings;
    };
    let Some(name) = name_that_got_a_digest(old, spec) else {
        return warnings;
    };
    if what_replaces_tasks(old) != what_replaces_tasks(spec)
        || !is_from_before_takeover(lookup, &name, spec).await
    {
        return warnings;
    }
    if let (Some(old), Some(new)) = (old.container_spec(), spec.container_spec_mut()) {
        new.image.clone_from(&old.image);
        new.image_resolution = None;
    }
    // Clients take the platforms from the lookup, which fails with dockerd.
    let old_placement = old.task.as_ref().and_then(|task| task.placement.as_ref());
    if let Some(placement) = spec.task.as_mut().and_then(|task| task.placement.as_mut()) {
        placement.platforms = old_placement
            .map(|old| old.platforms.clone())
            .unwrap_or_default();
    }
    Vec::new()
}

/// The image's name, if the old spec has only that, and the new one has what it resolves to.
fn name_that_got_a_digest(old: &ServiceSpec, new: &ServiceSpec) -> Option<Reference> {
    let old = old
        .container_spec()
        .filter(|old| old.image_digest().is_none())?;
    let name = Reference::parse(&old.image).ok()?.or_latest();
    let resolved = Reference::parse(&new.container_spec()?.resolved()?.name).ok()?;
    (resolved.or_latest() == name).then_some(name)
}

/// Whether the spec's digest is that of the image that the swarm's newest tag had while a dockerd led.
async fn is_from_before_takeover(
    lookup: &Lookup<'_>,
    name: &Reference,
    spec: &ServiceSpec,
) -> bool {
    let view = lookup.api.swarm.view();
    let Some(taken_over_at) = view.ok().and_then(|view| Takeover::of(&view).ok()??.at) else {
        return false;
    };
    let images = lookup.api.images();
    let newest = images.newest_tag(name).await;
    let Some(tag) = newest.filter(|tag| tag.info.unix_nanos / NANOS_PER_SECOND <= taken_over_at)
    else {
        return false;
    };
    let digest = images.digest_of_tag(name, &tag).await.ok();
    digest.is_some()
        && digest.as_deref() == spec.container_spec().and_then(|new| new.image_digest())
}
