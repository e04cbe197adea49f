//! Pins a service's image by digest, for clients that do not do so themselves.
//!
//! Clients since API 1.30 look up the digest with `/distribution`, unless they are configured not to. Without a digest,
//! each node would pull the image that the tag refers to at that time. An image that was made here is pinned in any
//! case: no other node knows what its name means.

use std::time::Duration;

use skep_image::{Distribution, RegistryAuth};
use skep_objects::reference::{Reference, is_digest, is_hex_id};
use skep_objects::swarmkit::{ServiceSpec, task_spec::Runtime};

use crate::http::call::Call;
use crate::http::images::{pull_auth, resolve};
use crate::settings::ApiVersion;

/// A registry that does not answer is no reason to let the client wait for longer.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(10);

/// Adds the digest to the image's name, if this client leaves that to us. Returns the warnings that
/// the client is to show.
pub async fn pin(call: &Call, image: &mut String) -> Vec<String> {
    if is_hex_id(image) || is_digest(image) {
        return Vec::new();
    }
    if call.version >= ApiVersion(1, 30) {
        if let Some(name) = made_here(call, image).await {
            *image = name;
        }
        return Vec::new();
    }
    match pinned(call, image).await {
        Ok(name) => {
            *image = name;
            Vec::new()
        }
        Err(reason) => {
            tracing::warn!(
                image = *image,
                reason,
                "reading the digest of the service's image failed, nodes may run different versions"
            );
            vec![warning(image)]
        }
    }
}

/// The name with the digest of the image that was made or loaded here.
async fn made_here(call: &Call, image: &str) -> Option<String> {
    let reference = Reference::parse(image).ok()?.or_latest();
    if reference.digest().is_some() || !call.api.swarm.hands_images_on() {
        return None;
    }
    match call.api.images().made_here(&reference).await {
        Ok(found) => found.map(|found| with_digest(&reference, &found)),
        Err(error) => {
            tracing::warn!(%error, image, "resolving the image failed, each node uses its local image of this name");
            None
        }
    }
}

fn with_digest(reference: &Reference, found: &Distribution) -> String {
    format!("{}@{}", reference.familiar(), found.digest)
}

/// The image's name with the digest that its tag leads to now.
async fn pinned(call: &Call, image: &str) -> Result<String, String> {
    let reference = Reference::parse(image).map_err(|error| error.to_string())?;
    let reference = reference.or_latest();
    if reference.digest().is_some() {
        return Ok(reference.familiar());
    }
    let asked = tokio::time::timeout(REGISTRY_TIMEOUT, resolve::resolve(call, &reference)).await;
    let found = asked.map_err(|_| "the registry does not answer".to_owned())?;
    let found = found.map_err(|error| error.to_string())?;
    Ok(with_digest(&reference, &found))
}

/// Keeps a service's digest if an update has only its image's name, and that name cannot be resolved. Clients send this
/// when their own lookup fails. The nodes have the image by its digest only, so new tasks would not start. Returns the
/// warning.
pub async fn keep_unresolved(
    call: &Call,
    spec: &mut ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Option<String> {
    if !call.api.swarm.hands_images_on() {
        return None;
    }
    let (task, current) = (spec.task.as_mut()?, current?.task.as_ref()?);
    let (Some(Runtime::Container(new)), Some(Runtime::Container(old))) =
        (&mut task.runtime, &current.runtime)
    else {
        return None;
    };
    let name = Reference::parse(&new.image).ok()?.or_latest();
    let digest = resolve::digest_for(&name, &old.image)?;
    let given = new.pull_options.as_ref();
    let given = given.and_then(|it| RegistryAuth::decode(&it.registry_auth).ok());
    let given = given.filter(|auth| !auth.is_empty());
    let auth = given.unwrap_or_else(|| pull_auth(call, &new.image));
    // The registry alone counts: each node would have to resolve the bare name by itself.
    let asked = call.api.images().distribution(&name, &auth);
    let cause = match tokio::time::timeout(REGISTRY_TIMEOUT, asked).await {
        Ok(Ok(_)) => return None,
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the registry does not answer".to_owned(),
    };
    new.image.clone_from(&old.image);
    let platforms = current.placement.iter().flat_map(|it| &it.platforms);
    if task
        .placement
        .as_ref()
        .is_none_or(|it| it.platforms.is_empty())
    {
        for platform in platforms {
            task.placement
                .get_or_insert_default()
                .platforms
                .push(platform.clone());
        }
    }
    let name = name.familiar();
    Some(format!(
        "image {name} cannot be resolved on this manager, the service keeps {digest}: {cause}"
    ))
}

/// Docker's words, which its command line prints as they are.
fn warning(image: &str) -> String {
    format!(
        "image {image} could not be accessed on a registry to record\nits digest. Each node will \
         access {image} independently,\npossibly leading to different nodes running different\n\
         versions of the image.\n"
    )
}
