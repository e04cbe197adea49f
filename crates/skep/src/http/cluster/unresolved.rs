//! Keeps a service unchanged if an update names an image that neither this manager nor the service's nodes can resolve.

use std::collections::BTreeSet;
use std::time::Duration;

use http::Request;
use skep_image::RegistryAuth;
use skep_objects::reference::{Reference, is_digest, is_hex_id};
use skep_objects::swarmkit::{
    ImageResolution, Service, ServiceSpec, TaskState, service_spec::Mode,
};

use crate::http::call::Call;
use crate::http::tunnel;

/// A node may reach a registry that the managers do not.
const ASKED_NODES: usize = 3;
/// Longer than a node waits for a registry.
const NODE_TIMEOUT: Duration = Duration::from_secs(130);

/// Call it after [`super::pin::pin`]. Returns the warning for the client if the image is kept.
pub async fn keep_current_image(
    call: &Call,
    spec: &mut ServiceSpec,
    current: &Service,
) -> Option<String> {
    let is_job = matches!(spec.mode, Some(Mode::ReplicatedJob(_) | Mode::GlobalJob(_)));
    let old = current.spec.as_ref()?.task.as_ref()?.container_spec()?;
    let kept = &old.image;
    let new = spec.task.as_mut()?.container_spec_mut()?;
    let is_known = new.resolved().is_some()
        || new
            .image_digest()
            .is_some_and(|it| Some(it) == old.image_digest());
    let is_exact = is_known || is_hex_id(&new.image) || is_digest(&new.image);
    let parse = |image: &str| Reference::parse(image).ok().map(Reference::or_latest);
    let name = parse(&new.image)?;
    if is_job
        || is_exact
        || parse(kept).as_ref() == Some(&name)
        || !call.api.swarm.hands_images_on()
    {
        return None;
    }
    let (reference, name) = (&name, name.familiar());
    let auth = new.pull_options.as_ref().map(|it| it.registry_auth.clone());
    let auth = auth
        .or_else(|| call.api.swarm.registry_credentials(&name))
        .unwrap_or_default();
    let nodes = nodes_running(call, current)?;
    if let Some(digest) = reference.digest() {
        let auth = RegistryAuth::decode(&auth).unwrap_or_default();
        let lookup = call.api.images().describe(reference, digest, &auth);
        if let Ok(Ok(_)) = tokio::time::timeout(NODE_TIMEOUT, lookup).await {
            return None;
        }
    }
    let lookups = nodes
        .iter()
        .take(ASKED_NODES)
        .map(|node| Box::pin(look_up(call, node, &name, &auth)));
    let why = futures::future::select_ok(lookups).await.err()?;
    new.image_resolution = Some(ImageResolution {
        has_failed: true,
        ..ImageResolution::default()
    });
    Some(format!(
        "image {name} cannot be resolved, so the update is not applied and the service keeps {kept}: {why}"
    ))
}

/// None if no task runs, so that there is nothing to protect.
fn nodes_running(call: &Call, service: &Service) -> Option<BTreeSet<String>> {
    let view = call.api.swarm.view().ok()?;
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

async fn look_up(call: &Call, node: &str, name: &str, auth: &str) -> Result<(), String> {
    let request =
        Request::get(format!("/v1.41/distribution/{name}/json")).header("x-registry-auth", auth);
    let answer =
        tokio::time::timeout(NODE_TIMEOUT, tunnel::ask(&call.api.swarm, node, request)).await;
    match answer.map_err(|_| format!("node {node} does not answer"))?? {
        (status, _) if status.is_success() => Ok(()),
        (status, body) => Err(body["message"]
            .as_str()
            .unwrap_or(status.as_str())
            .to_owned()),
    }
}
