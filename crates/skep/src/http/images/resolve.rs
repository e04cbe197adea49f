//! Resolves an image's name to a digest for a service: on this node or in its registry, and else in the swarm.

use std::collections::BTreeSet;

use skep_image::{Distribution, ImageError, RegistryAuth};
use skep_objects::reference::Reference;
use skep_objects::swarmkit::{Node, task_spec::Runtime};

use super::pull_auth;
use crate::http::call::Call;

/// Resolves a name to its current digest. If that fails everywhere, returns the registry's error.
pub async fn resolve(call: &Call, name: &Reference) -> Result<Distribution, ImageError> {
    let (images, auth) = (call.api.images(), pull_auth(call, &name.familiar()));
    if !call.api.swarm.hands_images_on() {
        return images.distribution(name, &auth).await;
    }
    let error = match images.meaning(name, &auth).await {
        Ok(found) => return Ok(found),
        Err(error) => error,
    };
    let name = name.clone().or_latest();
    match digest_in_swarm(call, &name, &auth, &error).await {
        Some(digest) => images.describe(&name, &digest, &auth).await.or(Err(error)),
        None => Err(error),
    }
}

async fn digest_in_swarm(
    call: &Call,
    name: &Reference,
    auth: &RegistryAuth,
    error: &ImageError,
) -> Option<String> {
    let (images, view) = (call.api.images(), call.api.swarm.view().ok()?);
    if name.digest().is_some() {
        return None;
    }
    // The registries of all managers have the same tags.
    if error.is_unreachable()
        && view.nodes().any(|node| is_registry_of(node, name.domain()))
        && let Some(digest) = images.digest_in_own_registry(name).await
    {
        return Some(digest);
    }
    let tasks = view
        .services()
        .filter_map(|it| it.spec.as_ref()?.task.as_ref());
    let deployed = tasks.filter_map(|task| match &task.runtime {
        Some(Runtime::Container(container)) => digest_for(name, &container.image),
        _ => None,
    });
    let deployed: BTreeSet<String> = deployed.collect();
    drop(view);
    // A tag on another node may be older than what runs, and must not roll a service back.
    let found = images.digest_on_other_nodes(name, auth).await;
    found.filter(|found| deployed.iter().all(|digest| digest == found))
}

/// Whether a registry's `host:port` is on this manager.
fn is_registry_of(node: &Node, domain: &str) -> bool {
    let host = domain.rsplit_once(':').map_or(domain, |(host, _)| host);
    let by_name = node
        .description
        .as_ref()
        .is_some_and(|it| it.hostname == host);
    let by_address = node.status.as_ref().is_some_and(|it| it.addr == host);
    node.role() == skep_objects::swarmkit::NodeRole::Manager && (by_name || by_address)
}

/// The digest of a service's image, if that is `name` with a digest added.
pub fn digest_for(name: &Reference, image: &str) -> Option<String> {
    let pinned = Reference::parse(image).ok()?;
    let is_same = name.digest().is_none()
        && pinned.canonical_name() == name.canonical_name()
        && pinned.tag() == name.tag();
    pinned.digest().filter(|_| is_same).map(str::to_owned)
}
