//! Keeps a service unchanged if an update names an image that neither this manager nor the service's nodes can resolve.

use std::collections::BTreeSet;
use std::time::Duration;

use http::{Request, StatusCode};
use skep_api::{Daemon, tunnel};
use skep_manager::registries::credentials_of;
use skep_manager::support::{availability, meets_constraints};
use skep_objects::reference::Reference;
use skep_objects::service_image::{NOT_APPLIED, is_image_id};
use skep_objects::swarmkit::{
    ContainerSpec, ImageResolution, Service, ServiceSpec, TaskSpec, TaskState,
    node_spec::Availability, node_status::State, service_spec::Mode,
};

use super::lookup::Lookup;
use super::pin::credentials;

/// A node may reach a registry that the managers do not.
const ASKED_NODES: usize = 3;
/// Longer than a node waits for a registry.
const NODE_TIMEOUT: Duration = Duration::from_secs(130);
const INSPECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Call it after [`super::pin::pin`]. Returns the warning for the client if the image is kept.
pub async fn keep_current_image(
    lookup: &Lookup<'_>,
    spec: &mut ServiceSpec,
    current: &Service,
) -> Option<String> {
    let api = lookup.api;
    let is_job = matches!(spec.mode, Some(Mode::ReplicatedJob(_) | Mode::GlobalJob(_)));
    let (old_task, task) = (current.spec.as_ref()?.task.as_ref()?, spec.task.as_mut()?);
    let (old, new) = (old_task.container_spec()?, task.container_spec()?);
    let kept = &old.image;
    let is_known = new.resolved().is_some()
        || new
            .image_digest()
            .is_some_and(|it| Some(it) == old.image_digest());
    if is_job || is_known || !api.swarm.hands_images_on() {
        return None;
    }
    let nodes = nodes_running(api, current)?;
    let (name, why) = if is_image_id(&new.image) {
        let same_id = (new.image == *kept).then_some(&**old_task);
        (
            new.image.clone(),
            missing_id(api, &new.image, task, same_id).await?,
        )
    } else {
        let parse = |image: &str| Reference::parse(image).ok().map(Reference::or_latest);
        let name = parse(&new.image).filter(|it| Some(it) != parse(kept).as_ref())?;
        (
            name.familiar(),
            lookup
                .wait_for_registry(missing_name(api, &name, new, &nodes))
                .await?,
        )
    };
    task.container_spec_mut()?.image_resolution = Some(ImageResolution {
        has_failed: true,
        ..ImageResolution::default()
    });
    Some(format!(
        "image {name} cannot be resolved, so {NOT_APPLIED} and the service keeps {kept}: {why}"
    ))
}

/// An id cannot be pulled, so each node on which a task may be placed needs the image. `same_id` is the current spec
/// if it has this id: then only the nodes count that the new constraints add.
async fn missing_id(
    api: &Daemon,
    id: &str,
    task: &TaskSpec,
    same_id: Option<&TaskSpec>,
) -> Option<String> {
    let view = api.swarm.view().ok()?;
    let mut lookups = Vec::new();
    for node in view.nodes() {
        let is_ready = node
            .status
            .as_ref()
            .is_some_and(|it| it.state() == State::Ready);
        let is_new =
            meets_constraints(node, task) && !same_id.is_some_and(|it| meets_constraints(node, it));
        if is_new && is_ready && availability(node) == Availability::Active {
            let asked = tunnel::ask(
                &api.swarm,
                &node.id,
                Request::get(format!("/v1.41/images/{id}/json")),
            );
            lookups.push(async move {
                let (status, _) = tokio::time::timeout(INSPECT_TIMEOUT, asked)
                    .await
                    .ok()?
                    .ok()?;
                node.description
                    .as_ref()
                    .filter(|_| status == StatusCode::NOT_FOUND)
            });
        }
    }
    let lacking = futures::future::join_all(lookups)
        .await
        .into_iter()
        .flatten()
        .next()?;
    Some(format!(
        "node {} has no image with this ID, and can get an image only by its name",
        lacking.hostname
    ))
}

/// Returns why a name cannot be resolved, if neither this manager nor the nodes can.
async fn missing_name(
    api: &Daemon,
    reference: &Reference,
    new: &ContainerSpec,
    nodes: &BTreeSet<String>,
) -> Option<String> {
    let name = reference.familiar();
    let auth = credentials_of(&api.swarm.view().ok()?, new).unwrap_or_default();
    if let Some(digest) = reference.digest() {
        let auth = credentials(api, new);
        let lookup = api.images().describe(reference, digest, &auth);
        if let Ok(Ok(_)) = tokio::time::timeout(NODE_TIMEOUT, lookup).await {
            return None;
        }
    }
    let lookups = nodes
        .iter()
        .take(ASKED_NODES)
        .map(|node| Box::pin(look_up(api, node, &name, &auth)));
    futures::future::select_ok(lookups).await.err()
}

/// None if no task runs, so that there is nothing to protect.
fn nodes_running(api: &Daemon, service: &Service) -> Option<BTreeSet<String>> {
    let view = api.swarm.view().ok()?;
    let tasks = view.tasks_by_service(&service.id);
    let running = tasks.filter(|it| {
        it.wants_to_run()
            && matches!(
                it.observed_state(),
                TaskState::Starting | TaskState::Running
            )
    });
    let nodes: BTreeSet<String> = running.map(|it| it.node_id.to_string()).collect();
    (!nodes.is_empty()).then_some(nodes)
}

async fn look_up(api: &Daemon, node: &str, name: &str, auth: &str) -> Result<(), String> {
    let request =
        Request::get(format!("/v1.41/distribution/{name}/json")).header("x-registry-auth", auth);
    let answer = tokio::time::timeout(NODE_TIMEOUT, tunnel::ask(&api.swarm, node, request)).await;
    match answer.map_err(|_| format!("node {node} does not answer"))?? {
        (status, _) if status.is_success() => Ok(()),
        (status, body) => Err(body["message"]
            .as_str()
            .unwrap_or(status.as_str())
            .to_owned()),
    }
}
