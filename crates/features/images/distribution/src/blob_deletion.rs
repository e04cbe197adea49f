//! Forwards a client's deletion of a blob to the other nodes, because it may have been uploaded to any endpoint.

use std::time::{Duration, Instant};

use futures::future::join_all;
use http::{Method, StatusCode};
use skep_async::Backoff;
use skep_client::{CliError, Client};
use skep_image::OWN_REGISTRY;
use skep_node::SwarmNode;
use skep_objects::reference::{Reference, is_digest};
use skep_objects::swarmkit::{Node, node_status::State};
use skep_registry::{ErrorCode, RegistryError};

const NODE_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than it takes to mark a dead node as down.
const RETRY_TIMEOUT: Duration = Duration::from_secs(40);
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(200);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(2);

/// Only for a valid name and digest, because the path becomes part of a request to other engines.
pub(crate) fn is_asked(method: &Method, path: &str) -> bool {
    let blob = path
        .strip_prefix("/v2/")
        .and_then(|it| it.rsplit_once("/blobs/"));
    method == Method::DELETE
        && blob.is_some_and(|(name, digest)| {
            Reference::parse(&format!("{OWN_REGISTRY}/{name}")).is_ok()
                && is_digest(&digest.replace("%3A", ":"))
        })
}

/// Returns whether another node has deleted the blob. The caller has authorized the request.
pub(crate) async fn forward(
    swarm: &SwarmNode,
    client: &Client,
    path: &str,
) -> Result<bool, RegistryError> {
    let unavailable = |why: String| {
        RegistryError::new(ErrorCode::Unknown, why).with_status(StatusCode::SERVICE_UNAVAILABLE)
    };
    let (view, own) = (
        swarm.view().map_err(|it| unavailable(it.to_string()))?,
        swarm.node_id(),
    );
    let others = view
        .nodes()
        .filter(|it| Some(&it.id) != own.as_ref() && !it.runs_dockerd() && is_ready(it));
    let others: Vec<String> = others.map(|it| it.id.clone()).collect();
    let answers = join_all(
        others
            .iter()
            .map(|node| delete_unless_down(swarm, client, node, path)),
    )
    .await;
    let mut is_deleted = false;
    for (node, answer) in others.iter().zip(answers) {
        match answer {
            Ok(had_it) => is_deleted |= had_it,
            Err(error) if error.status == Some(405) => return Err(RegistryError::blob_in_use()),
            Err(error) => {
                return Err(unavailable(format!(
                    "delete the blob on node {node}: {error}"
                )));
            }
        }
    }
    Ok(is_deleted)
}

fn is_ready(node: &Node) -> bool {
    node.status
        .as_ref()
        .is_some_and(|it| it.state() == State::Ready)
}

/// Returns whether the node has deleted it. A node that fails is asked again until it is marked as down.
async fn delete_unless_down(
    swarm: &SwarmNode,
    client: &Client,
    node: &str,
    path: &str,
) -> Result<bool, CliError> {
    let deadline = Instant::now() + RETRY_TIMEOUT;
    let mut backoff = Backoff::doubling(FIRST_RETRY_DELAY, MAX_RETRY_DELAY);
    let is_down = || {
        swarm
            .view()
            .is_ok_and(|view| !view.node(node).is_some_and(|it| is_ready(it)))
    };
    loop {
        match delete(client.another(), node, path).await {
            Ok(()) => return Ok(true),
            Err(error) if error.status == Some(404) => return Ok(false),
            Err(_) if is_down() => {
                tracing::warn!(
                    node.id = node,
                    what = path,
                    "node is down and may keep a deleted blob"
                );
                return Ok(false);
            }
            Err(error) if matches!(error.status, Some(400..500)) || Instant::now() > deadline => {
                return Err(error);
            }
            Err(_) => tokio::time::sleep(backoff.next_delay()).await,
        }
    }
}

async fn delete(client: Client, node: &str, path: &str) -> Result<(), CliError> {
    let path = format!("/nodes/{node}/engine{path}?ns={OWN_REGISTRY}&forwarded=1");
    let answer = tokio::time::timeout(NODE_TIMEOUT, client.delete(&path)).await;
    answer
        .map_err(|_| CliError::new("it does not answer"))?
        .map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_path_is_forwarded() {
        for (name, is_valid) in [
            ("team/web", true),
            ("", false),
            ("%ff", false),
            ("../volumes", false),
        ] {
            let path = format!("/v2/{name}/blobs/sha256:{}", "a".repeat(64));
            assert_eq!(is_asked(&Method::DELETE, &path), is_valid, "{name}");
        }
    }
}
