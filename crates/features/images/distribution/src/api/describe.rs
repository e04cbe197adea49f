//! `GET /distribution/{name}/json`: the digest and the platforms that clients put into a service's spec.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use skep_api::{ApiError, ApiVersion, Call, Daemon, Response, Result, call};
use skep_image::{Distribution, RegistryAuth};
use skep_objects::api::system::{Descriptor, DistributionInspect, OciPlatform};
use skep_objects::reference::Reference;
use skep_objects::service_image::{BUILT_IMAGE, REGISTRY_ONLY};
use skep_objects::swarmkit::ImageRequest;

use super::last_lookup;
use super::lookup::Lookup;
use super::resolve;

const MAX_DESCRIPTIONS: usize = 1000;

/// What registries have answered, by digest. A digest's content never changes, and asking again counts as a pull.
#[derive(Debug, Default)]
pub struct Descriptions(Mutex<BTreeMap<String, Distribution>>);

pub async fn distribution(call: &Call, name: &str) -> Result<Response> {
    if call.version < ApiVersion(1, 30) {
        return Err(ApiError::no_route());
    }
    let reference = Reference::parse(name)?;
    last_lookup::note(call, &reference);
    let found = describe(call, &reference).await?;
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

async fn describe(call: &Call, name: &Reference) -> Result<Distribution> {
    let api = &*call.api;
    let images = api.images();
    if !api.swarm.hands_images_on() {
        let auth = api.pull_auth(call.registry_auth(), &name.familiar());
        return Ok(images.distribution(name, &auth).await?);
    }
    let name = name.clone().or_latest();
    // An update without credentials uses the service's, and its dry run must see the same.
    let mut auth = call.registry_auth();
    if auth.is_empty() {
        auth = service_credentials(api, &name).unwrap_or(auth);
    }
    let auth = api.pull_auth(auth, &name.familiar());
    if call.header(REGISTRY_ONLY.0) == REGISTRY_ONLY.1 {
        return Ok(images.distribution(&name, &auth).await?);
    }
    let digest = match name.digest() {
        Some(digest) if images.resolve(&name.to_string()).is_ok() => digest.to_owned(),
        Some(digest) => {
            return Ok(images
                .distribution(&name.with_digest(digest)?, &auth)
                .await?);
        }
        None if call.header(BUILT_IMAGE.0) == BUILT_IMAGE.1 => {
            resolve::built(api, &name, None).await?.digest
        }
        None => {
            let lookup = Lookup::new(api, ImageRequest::default());
            let found = resolve::resolve(&lookup, &name, &auth, true).await?;
            if found.is_confirmed {
                return of_registry(api, &name, &found.digest, &auth).await;
            }
            found.digest
        }
    };
    let mut found = images.describe(&name, &digest, &auth).await?;
    // The attestations of a build are no platform.
    found.platforms.retain(|(_, os, _)| os != "unknown");
    Ok(found)
}

/// Describes a digest that the registry has just given this client. That costs a pull only if the swarm does not know it.
async fn of_registry(
    api: &Daemon,
    name: &Reference,
    digest: &str,
    auth: &RegistryAuth,
) -> Result<Distribution> {
    let descriptions = api.state::<Descriptions>()?;
    let known = descriptions.0.lock().get(digest).cloned();
    if let Some(known) = known {
        return Ok(known);
    }
    let deployed = resolve::newest_deployed(api, name);
    let found = if deployed.is_some_and(|deployed| deployed.digest == digest) {
        api.images().describe(name, digest, auth).await?
    } else {
        let pinned = name.with_digest(digest)?;
        api.images().distribution(&pinned, auth).await?
    };
    let mut known = descriptions.0.lock();
    if known.len() >= MAX_DESCRIPTIONS {
        known.clear();
    }
    known.insert(found.digest.clone(), found.clone());
    Ok(found)
}

/// The credentials of a service that runs this name.
fn service_credentials(api: &Daemon, name: &Reference) -> Option<RegistryAuth> {
    let view = api.swarm.view().ok()?;
    let name = name.familiar();
    view.services_by_image(&name).find_map(|service| {
        let container = service.spec.as_ref()?.container_spec()?;
        let auth = RegistryAuth::decode(&container.pull_options.as_ref()?.registry_auth).ok()?;
        (!auth.is_empty()).then_some(auth)
    })
}
