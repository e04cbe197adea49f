//! Replicates images that were built on this manager to a second node if a service needs them, so that the service
//! outlives this host.

use std::time::Duration;

use futures::StreamExt as _;
use http::Method;
use skep_client::{CliError, Client, json_lines, url};
use skep_image::{Images, LastCopy};
use skep_node::SwarmNode;
use skep_objects::copied_files;
use skep_objects::reference::Reference;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::node_status::State;
use skep_objects::swarmkit::{Node, Service};
use skep_store::{Event, Object, Watch};
use skep_supervisor::{Degradation, StatusHandle};

/// How long tasks on other nodes get to pull a new image by themselves.
const REPLICATION_DELAY: Duration = Duration::from_secs(10);
/// How often to check that the node with the other replica still exists.
const CHECK_INTERVAL: Duration = Duration::from_secs(300);

/// Runs until dropped. `client` is one of this daemon's API, which leads to other nodes.
pub async fn replicate_built_images(
    images: &Images,
    node: &SwarmNode,
    client: &Client,
    status: &StatusHandle,
) {
    let mut changes = images.changes();
    let (mut store, mut _failures) = (node.watch_store(), Vec::new());
    loop {
        tokio::select! {
            _ = changes.changed() => {}
            () = new_image_or_node(store) => {}
            () = tokio::time::sleep(CHECK_INTERVAL) => {}
        }
        tokio::time::sleep(REPLICATION_DELAY).await;
        changes.borrow_and_update();
        store = node.watch_store();
        let mut failures = Vec::new();
        // Services cannot be created on other nodes.
        if node.hands_images_on() {
            for copy in images.only_here().await {
                failures.extend(spread(client, node, &copy, status).await);
            }
        }
        _failures = failures;
    }
}

/// Waits until a service is created or gets another image, or until a node begins to run tasks.
async fn new_image_or_node(store: Option<Watch>) {
    fn image(service: &Service) -> Option<Vec<String>> {
        Some(copied_files::images(service.spec.as_ref()?.container_spec()?).collect())
    }
    let Some(mut store) = store else {
        return std::future::pending().await;
    };
    while let Some(event) = store.recv().await {
        match &event {
            Event::Updated {
                old: Object::Service(old),
                new: Object::Service(new),
            } if image(old) == image(new) => {}
            Event::Updated {
                old: Object::Node(old),
                new: Object::Node(new),
            } if runs_tasks(new) && !runs_tasks(old) => return,
            _ if matches!(event.object(), Some(Object::Service(_))) => return,
            _ => {}
        }
    }
}

/// Pulls the image on the first node that is able to. Returns the report for the doctor if all have failed.
async fn spread(
    client: &Client,
    node: &SwarmNode,
    copy: &LastCopy,
    status: &StatusHandle,
) -> Option<Degradation> {
    let mut failure = None;
    for other in others(node) {
        match pull(&client.another(), &other, &copy.image, "").await {
            Ok(()) => {
                let (image, service) = (&copy.image, &copy.service);
                tracing::info!(
                    image,
                    service.name = service,
                    node.id = other,
                    "image was copied to a second node"
                );
                status.succeeded();
                return None;
            }
            Err(error) => {
                let image = &copy.image;
                tracing::warn!(
                    image,
                    node.id = other,
                    %error,
                    "replicating an image to a node failed, trying the next node" );
                failure = Some(format!("only this node has the image {image}: {error}"));
            }
        }
    }
    failure.map(|it| status.degrade(it))
}

/// Other nodes that run tasks.
fn others(node: &SwarmNode) -> Vec<String> {
    let Ok(view) = node.view() else {
        return Vec::new();
    };
    let own = node.node_id();
    let others = view
        .nodes()
        .filter(|other| Some(&other.id) != own.as_ref() && runs_tasks(other));
    others.map(|other| other.id.clone()).collect()
}

fn runs_tasks(node: &Node) -> bool {
    let state = node.status.as_ref().map(|status| status.state());
    let availability = node.spec.as_ref().map(|spec| spec.availability());
    state == Some(State::Ready) && availability == Some(Availability::Active)
}

/// Has a node pull an image for tasks. `auth` is the header `X-Registry-Auth`.
pub(crate) async fn pull(
    client: &Client,
    node: &str,
    image: &str,
    auth: &str,
) -> Result<(), CliError> {
    let reference = Reference::parse(image).map_err(|error| CliError::new(error.to_string()))?;
    let name = reference.familiar_name();
    let tag = reference.digest().or(reference.tag()).unwrap_or("latest");
    let query = [
        ("fromImage", name.as_str()),
        ("tag", tag),
        ("forTasks", "1"),
    ];
    let path = format!("/nodes/{node}/engine{}", url("/images/create", &query));
    let headers = [("x-registry-auth", auth)];
    let bytes = client.stream(Method::POST, &path, &headers, None).await?;
    let mut lines = json_lines(bytes);
    while let Some(line) = lines.next().await {
        if let Some(error) = line?["error"].as_str() {
            return Err(CliError::new(error));
        }
    }
    Ok(())
}
