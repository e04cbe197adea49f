//! Registers the feature, with its routes and the resolution of a service's image.

mod image_check;
mod image_volumes;
mod implicit;
mod last_lookup;
mod pin;
mod registry;
mod resolve;
mod unresolved;

use skep_api::{
    ApiError, ApiVersion, Call, ChangeKind, Feature, Response, Result, Role, Route, ServiceChange,
    Setup, call,
};
use skep_async_trait::async_trait;
use skep_objects::api::system::{Descriptor, DistributionInspect, OciPlatform};
use skep_objects::jobs::UpdateKind;
use skep_objects::reference::Reference;
use skep_objects::service_image::IMAGE_CHANGES;
use skep_objects::swarmkit::{Service, ServiceSpec, UpdateStatus};

pub use self::last_lookup::LastLookup;

/// Not for viewers, because the manager connects to the registry in the image's name.
const ROUTES: &[Route] = &[
    Route::unaudited("GET distribution/**/json", Role::Operator, |call, name| {
        Box::pin(async move { distribution(&call, name).await })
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
        setup.add_leader(skep_images_leader::ImagesLeader::default());
        setup.add_state(registry::Registries::default());
    }

    async fn admit_service(&self, call: &Call, change: &mut ServiceChange) -> Result<()> {
        let (spec, current) = (&mut change.spec, change.current.as_ref());
        let current_spec = current.and_then(|it| it.spec.as_ref());
        match change.kind {
            ChangeKind::Rollback => {
                let restored = current.and_then(restored_spec);
                change
                    .warnings
                    .extend(digest_change(current_spec, restored));
            }
            ChangeKind::DryRun | ChangeKind::Check => keep_hidden_fields(spec, current_spec),
            ChangeKind::Apply => {
                let mut warnings = pin::pin(call, spec, current).await;
                if let Some(current) = current {
                    warnings.extend(unresolved::keep_current_image(call, spec, current).await);
                }
                warnings.extend(image_volumes::add(call, spec, current_spec).await?);
                warnings.extend(digest_change(current_spec, Some(&*spec)));
                change.warnings.splice(..0, warnings);
            }
        }
        Ok(())
    }
}

/// The spec that a rollback restores. That of an update which was not applied restores none.
fn restored_spec(service: &Service) -> Option<&ServiceSpec> {
    let is_unapplied = matches!(
        service.update_status.as_ref().map(UpdateStatus::kind),
        Some(UpdateKind::HookRunning | UpdateKind::HookFailed | UpdateKind::UnresolvedImage)
    );
    service.previous_spec.as_ref().filter(|_| !is_unapplied)
}

/// It is a warning, so that Docker's clients print it too.
fn digest_change(old: Option<&ServiceSpec>, new: Option<&ServiceSpec>) -> Option<String> {
    let (old, new) = (old?.container_spec()?, new?.container_spec()?);
    let has_failed = new
        .image_resolution
        .as_ref()
        .is_some_and(|it| it.has_failed);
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

/// What clients pin: the digest that a name leads to.
async fn distribution(call: &Call, name: &str) -> Result<Response> {
    if call.version < ApiVersion(1, 30) {
        return Err(ApiError::no_route());
    }
    let reference = Reference::parse(name)?;
    last_lookup::note(call, &reference);
    let found = resolve::describe(call, &reference).await?;
    let platform = |(architecture, os, variant)| OciPlatform {
        architecture,
        os,
        variant,
    };
    call::ok(&DistributionInspect {
        descriptor: Descriptor {
            media_type: found.media_type,
            digest: found.digest,
            size: i64::try_from(found.size_bytes).unwrap_or(i64::MAX),
        },
        platforms: found.platforms.into_iter().map(platform).collect(),
    })
}
