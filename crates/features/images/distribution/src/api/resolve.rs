//! Resolves an image's name to the digest that a service's tasks run: in its registry, and else by the newest tag in
//! the swarm. Deployments and `/distribution`, and so dry runs, use this one resolver.

use std::time::SystemTime;

use skep_api::Daemon;
use skep_image::{ImageError, RegistryAuth, SwarmTag};
use skep_objects::reference::{DEFAULT_DOMAIN, Reference};
use skep_objects::swarmkit::{Node, NodeRole, Service};
use skep_objects::timestamp::{timestamp, unix_nanos};

use super::lookup::Lookup;

#[derive(Debug, Clone, Default)]
pub struct Resolved {
    pub digest: String,
    pub is_from_registry: bool,
    /// The registry itself has just given it.
    pub is_confirmed: bool,
    /// When the newest tag in the swarm was set.
    pub tag_nanos: i64,
    /// The node whose tag it is, if that is known.
    pub node_id: String,
    /// The image was built on another node, which may have the only copy because no service runs it yet.
    pub is_built_elsewhere: bool,
    pub warning: Option<String>,
    /// It is not the newest image of this name, and the warning says why.
    pub is_substitute: bool,
}

/// Resolves a name with a tag. If that fails everywhere, returns the registry's error. With `is_required`, a name
/// that the swarm does not know waits for Docker Hub even if that has never answered.
pub async fn resolve(
    lookup: &Lookup<'_>,
    name: &Reference,
    auth: &RegistryAuth,
    is_required: bool,
) -> Result<Resolved, ImageError> {
    let api = lookup.api;
    let images = api.images();
    let (tag, deployed) = (images.newest_tag(name).await, newest_deployed(api, name));
    if api.program.settings().prefer_local_images
        && let Some(found) = in_swarm(api, name, tag.clone(), deployed.as_ref()).await
    {
        return Ok(found);
    }
    let was_from_registry = deployed.as_ref().is_some_and(|it| it.is_from_registry);
    let expects_hub = was_from_registry || tag.as_ref().is_some_and(|it| !it.info.is_built);
    let waits = expects_hub || is_required && tag.is_none() && deployed.is_none();
    let answer = lookup.wait_for_registry(in_registry(api, name, auth, waits));
    let error = match answer.await {
        Ok((digest, is_confirmed)) => {
            let hidden = tag.as_ref().filter(|it| it.info.is_built).map(place_of);
            let warning = |place| {
                format!(
                    "image {} is taken from its registry, not from the build on {place}: push that build, or give it another name",
                    name.familiar()
                )
            };
            return Ok(Resolved {
                digest,
                is_from_registry: true,
                is_confirmed,
                tag_nanos: tag.map_or(0, |it| it.info.unix_nanos),
                node_id: String::new(),
                is_built_elsewhere: false,
                warning: hidden.map(warning),
                is_substitute: false,
            });
        }
        Err(error) => error,
    };
    let Some(mut found) = in_swarm(api, name, tag, deployed.as_ref()).await else {
        return Err(error);
    };
    let has_registry_failed =
        name.domain() != DEFAULT_DOMAIN && !matches!(error, ImageError::NotInRegistry(_));
    if expects_hub || has_registry_failed {
        let name = name.familiar();
        let outage = format!(
            "image {name} cannot be resolved in its registry, so a node's image is used: {error}"
        );
        let all = Vec::from_iter([outage].into_iter().chain(found.warning.take()));
        found.warning = Some(all.join("; "));
    }
    Ok(found)
}

/// What the client has built on this manager. The digest of its lookup wins, because another build may have moved the tag.
pub async fn built(
    api: &Daemon,
    name: &Reference,
    looked_up: Option<&str>,
) -> Result<Resolved, ImageError> {
    api.images().mark_requested(name);
    let tag = api.images().local_tag(name);
    let digest = match (looked_up, &tag) {
        (Some(digest), _) => digest.to_owned(),
        (None, Some(tag)) => api.images().digest_of_tag(name, tag).await?,
        (None, None) => return Err(ImageError::NotFound(name.familiar())),
    };
    Ok(Resolved {
        digest,
        tag_nanos: tag.map_or(0, |it| it.info.unix_nanos),
        node_id: api.swarm.node_id().unwrap_or_default(),
        ..Resolved::default()
    })
}

/// The digest, and whether it is from the host in the name.
async fn in_registry(
    api: &Daemon,
    name: &Reference,
    auth: &RegistryAuth,
    expects_hub: bool,
) -> Result<(String, bool), ImageError> {
    let is_of_manager = || {
        let view = api.swarm.view();
        view.is_ok_and(|view| view.nodes().any(|node| is_registry_of(node, name.domain())))
    };
    match api
        .images()
        .digest_in_registry(name, auth, expects_hub)
        .await
    {
        // The registries of all managers have the same tags.
        Err(error) if error.is_unreachable() && is_of_manager() => api
            .images()
            .digest_in_own_registry(name)
            .await
            .map(|it| (it, false))
            .ok_or(error),
        answer => Ok((answer?, true)),
    }
}

/// The image of the newest tag, or of this node's if that one cannot be used.
async fn in_swarm(
    api: &Daemon,
    name: &Reference,
    newest: Option<SwarmTag>,
    deployed: Option<&Resolved>,
) -> Option<Resolved> {
    let local = newest
        .as_ref()?
        .node
        .as_ref()
        .and_then(|_| api.images().local_tag(name));
    let mut warning = None;
    let mut kept = None;
    let mut is_substitute = false;
    for tag in newest.into_iter().chain(local) {
        let is_on_worker = tag
            .node
            .as_ref()
            .is_some_and(|node| is_worker(api, &node.id));
        // An outage of a registry must not let a worker choose what runs on all nodes.
        if is_on_worker && deployed.is_some_and(|it| it.is_from_registry) {
            continue;
        }
        let digest = match digest_of_tag(api, name, &tag, deployed).await {
            Ok(digest) => digest,
            Err(error) => {
                let (name, place) = (name.familiar(), place_of(&tag));
                warning = Some(format!(
                    "the newest image {name} is on {place} and cannot be read: {error}"
                ));
                // Another node's copy of a registry's image is no newer build.
                is_substitute |= tag.info.is_built;
                kept = deployed.map(|deployed| Resolved {
                    warning: warning.clone(),
                    is_substitute,
                    ..deployed.clone()
                });
                continue;
            }
        };
        let (same, tag_nanos) = (
            deployed.filter(|it| it.digest == digest),
            tag.info.unix_nanos,
        );
        // The node with the newest build may be down. An older one must not roll services back.
        let is_stale = same.is_none() && deployed.is_some_and(|it| it.tag_nanos >= tag_nanos);
        let is_from_registry = same.map_or(!tag.info.is_built, |it| it.is_from_registry);
        let own_id = || api.swarm.node_id().unwrap_or_default();
        let node_id = tag
            .node
            .as_ref()
            .map_or_else(own_id, |node| node.id.clone());
        let of_other_node = deployed.filter(|it| it.node_id != node_id && it.digest != digest);
        if let Some(deployed) = of_other_node.filter(|_| is_on_worker && !is_stale) {
            let (name, place) = (name.familiar(), place_of(&tag));
            kept = Some(Resolved {
                warning: Some(format!(
                    "the newest image {name} is on {place}, which is a worker, and does not replace the image from another node. \
                     To run it, name it as {name}@{digest}"
                )),
                is_substitute: true,
                ..deployed.clone()
            });
            continue;
        }
        // This manager has no newer image than the worker's.
        if kept.is_some() && (is_stale || same.is_some()) {
            break;
        }
        // An image that was loaded on all nodes has its newest tag on any of them.
        let is_unexpected = deployed.is_some() || api.images().local_tag(name).is_none();
        if is_on_worker && same.is_none() && is_unexpected {
            let (name, place) = (name.familiar(), place_of(&tag));
            warning = Some(format!(
                "image {name} is taken from {place}, which is a worker"
            ));
        }
        return (!is_stale).then_some(Resolved {
            digest,
            is_from_registry,
            is_confirmed: false,
            tag_nanos,
            node_id,
            is_built_elsewhere: tag.node.is_some() && tag.info.is_built && same.is_none(),
            warning,
            is_substitute,
        });
    }
    kept
}

/// Asks the tag's node, unless that is another one and a service has the digest of this very build already.
async fn digest_of_tag(
    api: &Daemon,
    name: &Reference,
    tag: &SwarmTag,
    deployed: Option<&Resolved>,
) -> Result<String, ImageError> {
    let is_same_build = |deployed: &&Resolved| {
        tag.node.is_some()
            && !deployed.is_from_registry
            && deployed.tag_nanos == tag.info.unix_nanos
    };
    match deployed.filter(is_same_build) {
        Some(deployed) => Ok(deployed.digest.clone()),
        None => api.images().digest_of_tag(name, tag).await,
    }
}

/// The latest resolution of a name that a service runs.
pub fn newest_deployed(api: &Daemon, name: &Reference) -> Option<Resolved> {
    let (view, name) = (api.swarm.view().ok()?, name.familiar());
    let mut candidates = Vec::new();
    for service in view.services_by_image(&name) {
        let container = service.spec.as_ref()?.container_spec()?;
        if let Some(it) = container.resolved() {
            candidates.push((it.unix_nanos, it.is_from_registry, container));
            break;
        }
        if container.image_resolution.is_none() {
            let time = deployed_at(&view, service, &container.image);
            candidates.extend(time.map(|it| (it, false, container)));
        }
    }
    let (tag_nanos, is_from_registry, container) = candidates.into_iter().max_by_key(|it| it.0)?;
    Some(Resolved {
        digest: container.image_digest()?.to_owned(),
        is_from_registry,
        tag_nanos,
        node_id: container
            .resolved()
            .map(|it| it.node_id.clone())
            .unwrap_or_default(),
        ..Resolved::default()
    })
}

/// Earlier releases have not stored when they resolved a name. It was before the first task with that image, whereas the
/// service's own time changes with each update.
fn deployed_at(view: &skep_store::View, service: &Service, image: &str) -> Option<i64> {
    let tasks = view.tasks_by_service(&service.id).filter_map(|task| {
        task.spec
            .as_ref()?
            .container_spec()
            .filter(|it| it.image == image)?;
        task.meta.as_ref()?.created_at
    });

    let first = tasks.map(|it| unix_nanos(&it)).min();
    first
        .or(service.meta.as_ref()?.created_at.as_ref().map(unix_nanos))?
        .try_into()
        .ok()
}

/// Whether a node has the tag, or a service runs it.
pub async fn is_in_swarm(api: &Daemon, name: &Reference) -> bool {
    newest_deployed(api, name).is_some() || api.images().newest_tag(name).await.is_some()
}

pub fn now_nanos() -> i64 {
    unix_nanos(&timestamp(SystemTime::now()))
        .try_into()
        .unwrap_or(i64::MAX)
}

fn place_of(tag: &SwarmTag) -> String {
    let other = tag.node.as_ref().map(|it| format!("node {}", it.hostname));
    other.unwrap_or_else(|| "this node".to_owned())
}

fn is_worker(api: &Daemon, id: &str) -> bool {
    let role = api
        .swarm
        .view()
        .ok()
        .and_then(|view| Some(view.node(id)?.role()));
    role != Some(NodeRole::Manager)
}

/// Whether a registry's `host:port` is on this manager.
fn is_registry_of(node: &Node, domain: &str) -> bool {
    let host = domain.rsplit_once(':').map_or(domain, |(host, _)| host);
    let by_name = node
        .description
        .as_ref()
        .is_some_and(|it| it.hostname == host);
    let by_address = node.status.as_ref().is_some_and(|it| it.addr == host);
    node.role() == NodeRole::Manager && (by_name || by_address)
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::{ContainerSpec, Task, TaskSpec};

    use super::*;

    #[tokio::test]
    async fn an_update_does_not_change_when_an_earlier_release_deployed_an_image() {
        let store = skep_store::Store::in_memory();
        let mut service = Service {
            id: "s".to_owned(),
            ..Service::default()
        };
        let mut times = Vec::new();
        for (id, image) in [("a", "old"), ("b", "app"), ("c", "app")] {
            let container = ContainerSpec::with_image(image);
            let spec = TaskSpec::with_container(container);
            let task = Task {
                id: id.into(),
                service_id: "s".into(),
                spec: Some(spec.into()),
                ..Task::default()
            };
            store.update(|tx| tx.create_task(task)).await.unwrap();
            service.meta = store.view().task(id).unwrap().meta;
            times.push(unix_nanos(&service.meta.unwrap().created_at.unwrap()));
        }
        assert_eq!(
            deployed_at(&store.view(), &service, "app"),
            times[1].try_into().ok()
        );
    }
}
