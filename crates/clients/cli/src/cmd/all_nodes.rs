//! Sends one request to the engines of all nodes, for commands with `--swarm`.

use std::time::Duration;

use futures::StreamExt as _;
use serde_json::Value;
use skep_client::{Client, escape};

use super::objects::text;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::output::natural_cmp;

/// Nodes that are asked at the same time.
const MAX_ASKED: usize = 16;
/// How long a node may take to say what it has.
pub(super) const NODE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Node {
    pub(super) id: String,
    pub(super) hostname: String,
}

/// A node with its answer.
type NodeAnswer = (Node, Result<Value, CliError>);

/// Asks the engines of all nodes the same; gives their answers by host name.
pub(super) async fn ask_all(
    client: &Client,
    method: http::Method,
    path: &str,
    limit: Duration,
) -> Result<Vec<NodeAnswer>, CliError> {
    let nodes = client.get("/nodes").await?;
    let nodes = nodes.as_array().into_iter().flatten().map(|node| Node {
        id: text(node, "/ID").to_owned(),
        hostname: text(node, "/Description/Hostname").to_owned(),
    });
    // Made before they are streamed: a closure over references is not general enough to be sent.
    let mut asked = Vec::new();
    for node in nodes.collect::<Vec<_>>() {
        let method = method.clone();
        asked.push(async move {
            let path = format!("/nodes/{}/engine{path}", escape(&node.id));
            let answer = client.json(method, &path, None);
            let late = || CliError::new("the node did not respond");
            let answer = tokio::time::timeout(limit, answer).await;
            (node, answer.unwrap_or_else(|_| Err(late())))
        });
    }
    let mut answers: Vec<NodeAnswer> = futures::stream::iter(asked)
        .buffer_unordered(MAX_ASKED)
        .collect()
        .await;
    answers.sort_by(|(one, _), (other, _)| natural_cmp(&one.hostname, &other.hostname));
    Ok(answers)
}

pub(super) fn warn(context: &Context, node: &Node, error: &CliError) {
    let (host, why) = (&node.hostname, &error.message);
    context.warn(&format!("WARNING: node {host}: {why}"));
}

/// Refuses flags that do nothing for several nodes.
pub(super) fn refuse(matches: &Matches, flags: &[&str]) -> Result<(), CliError> {
    match flags.iter().find(|flag| matches.given(flag)) {
        Some(flag) => {
            let why = format!("--{flag} is not supported with --swarm");
            Err(CliError::new(why))
        }
        None => Ok(()),
    }
}
