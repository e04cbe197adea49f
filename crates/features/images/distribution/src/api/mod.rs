//! Registers the feature, with its routes and the resolution of a service's image.

mod describe;
mod image_check;
mod image_volumes;
mod implicit;
mod inherited;
mod last_lookup;
mod lookup;
mod pending;
mod pin;
mod registry;
mod resolve;
mod unresolved;

use skep_api::{Call, ChangeKind, Feature, ImageIndex, Result, Role, Route, ServiceChange, Setup};
use skep_async_trait::async_trait;
use skep_images_leader::ImagesLeader;
use skep_objects::jobs::UpdateKind;
use skep_objects::service_image::IMAGE_CHANGES;
use skep_objects::swarmkit::{
    ImageRequest, ImageResolution, NodeRole, Service, ServiceSpec, UpdateStatus,
};

use self::lookup::{Lookup, image_request, without_pending};
use crate::pulled_images::SecondCopies;

pub use self::last_lookup::LastLookup;

/// Not for viewers, because the manager connects to the registry in the image's name.
const ROUTES: &[Route] = &[
    Route::unaudited("GET distribution/**/json", Role::Operator, |call, name| {
        Box::pin(async move { describe::distribution(&call, name).await })
    }),
    Route::audited(
        "POST services/*/check-image",
        Role::Operator,
        |it| format!("checked an image for the service {}", it.name),
        |call, id| Box::pin(async move { image_check::check(&call, id).await }),
    ),
    registry::route("* v2"),
    registry::route("* v2/**"),
];

#[derive(Debug)]
pub struct ImagesFeature;

#[async_trait]
impl Feature for ImagesFeature {
    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn register(&self, setup: &mut Setup) {
        let holders = ImagesLeader::default();
        setup.add_leader(holders.clone());
        setup.add_state(ImageIndex(Box::new(holders.clone())));
        setup.add_leader(pending::PendingLookups(setup.program.clone()));
        setup.add_leader(SecondCopies {
            program: setup.program.clone(),
            holders,
        });
        setup.add_state(registry::Registries::default());
        setup.add_state(describe::Descriptions::default());
    }

    async fn admit_service(&self, call: &Call, change: &mut ServiceChange) -> Result<()> {
        let shown = change.current.as_ref();
        let current = shown.and_then(without_pending);
        let current_spec = current.as_ref().and_then(|service| service.spec.as_ref());
        match change.kind {
            ChangeKind::Rollback => {
                let restored = shown.and_then(restored_spec);
                change
                    .warnings
                    .extend(digest_change(current_spec, restored));
            }
            ChangeKind::DryRun | ChangeKind::Check => {
                keep_hidden_fields(&mut change.spec, current_spec);
            }
            ChangeKind::Apply | ChangeKind::Release => {
                let mut request = image_request(call, &change.spec);
                request.never_resolves |= pin::keeps_hidden_digest(call, current_spec);
                let request = lookup::inherit(request, &change.spec, shown);
                let may_defer = change.kind == ChangeKind::Apply && can_managers_defer(call);
                let lookup = if may_defer {
                    Lookup::for_waiting_client(&call.api, request)
                } else {
                    Lookup::new(&call.api, request)
                };
                let completed = complete(&lookup, change.spec.clone(), current.as_ref());
                let warnings = tokio::select! {
                    completed = completed => {
                        let (spec, warnings) = completed?;
                        change.spec = spec;
                        warnings
                    }
                    () = lookup.too_slow() => Vec::from_iter(defer(&mut change.spec, request)),
                };
                change.warnings.splice(..0, warnings);
            }
        }
        Ok(())
    }
}

/// Gives a spec its digest and the volumes of its image. Also returns the warnings for the client.
async fn complete(
    lookup: &Lookup<'_>,
    mut spec: ServiceSpec,
    current: Option<&Service>,
) -> Result<(ServiceSpec, Vec<String>)> {
    let current_spec = current.and_then(|service| service.spec.as_ref());
    let image = |spec: &ServiceSpec| spec.container_spec().map(|sent| sent.image.clone());
    let has_sent_current_digest = image(&spec) == current_spec.and_then(image);
    let mut warnings = pin::pin(lookup, &mut spec, current).await?;
    if let Some(current) = current {
        warnings.extend(unresolved::keep_current_image(lookup, &mut spec, current).await);
    }
    warnings.extend(image_volumes::add(lookup, &mut spec, current_spec).await?);
    if let Some(mut notice) = digest_change(current_spec, Some(&spec)) {
        // Docker would have kept the image.
        if has_sent_current_digest && !lookup.request.is_looked_up {
            notice += ". To restart services without a new image, run `skep swarm update --keep-digests true`";
        }
        warnings.push(notice);
    }
    Ok((spec, warnings))
}

/// A leader that runs dockerd would apply the spec without its digest.
fn can_managers_defer(call: &Call) -> bool {
    call.api.swarm.view().is_ok_and(|view| {
        let mut managers = view.nodes().filter(|node| node.role() == NodeRole::Manager);
        managers.all(|node| !node.runs_dockerd())
    })
}

/// Leaves the lookup to the leader. Returns the notice for the client.
fn defer(spec: &mut ServiceSpec, request: ImageRequest) -> Option<String> {
    let container = spec.container_spec_mut()?;
    container.image_resolution = Some(ImageResolution {
        pending: Some(request),
        ..ImageResolution::default()
    });
    Some(format!(
        "the registry of image {} is slow, so the lookup continues in the background, and no task changes before it ends",
        container.image
    ))
}

/// The spec that a rollback restores. That of an update which was not applied restores none.
fn restored_spec(service: &Service) -> Option<&ServiceSpec> {
    let is_unapplied = matches!(
        service.update_status.as_ref().map(UpdateStatus::kind),
        Some(
            UpdateKind::HookRunning
                | UpdateKind::HookFailed
                | UpdateKind::ImageLookup
                | UpdateKind::UnresolvedImage
        )
    );
    service.previous_spec.as_ref().filter(|_| !is_unapplied)
}

/// It is a warning, so that Docker's clients print it too.
fn digest_change(old: Option<&ServiceSpec>, new: Option<&ServiceSpec>) -> Option<String> {
    let has_failed = new?.has_unresolved_image();
    let (old, new) = (old?.container_spec()?, new?.container_spec()?);
    (!has_failed && old.image_digest() != new.image_digest())
        .then(|| format!("{IMAGE_CHANGES} {} to {}", old.image, new.image))
}

/// Clients cannot send back the credentials or the digest of an unchanged image. An update keeps both.
fn keep_hidden_fields(spec: &mut ServiceSpec, current: Option<&ServiceSpec>) {
    let old = current.and_then(|it| it.task.as_ref()?.container_spec());
    let new = spec.task.as_mut().and_then(|it| it.container_spec_mut());
    let (Some(old), Some(new)) = (old, new) else {
        return;
    };
    new.pull_options.clone_from(&old.pull_options);
    if new.image == old.shown_image() {
        new.image.clone_from(&old.image);
        new.image_resolution.clone_from(&old.image_resolution);
    }
}
