//! `node replace`: a new server takes the place of a lost node.

use skep_client::url;
use skep_objects::api::node::Node;

use super::add::{Joining, add};
use super::install::ensure_daemon;
use super::recovery::{self, Recovery, Successor};
use super::{Server, swarm_context};
use crate::cmd::repository::Credentials;
use crate::cmd::typed::get;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::stored_context::StoredContext;

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let (name, server) = (matches.arg(0), Server::new(matches.arg(1))?);
    let recovery = Recovery {
        context,
        credentials: Credentials::read(matches, "")?.header(),
    };
    let nodes: Vec<Node> = get(&context.client, "/nodes").await?;
    // It may have no daemon yet.
    let own_id = recovery::info(&server)
        .await
        .unwrap_or_default()
        .swarm
        .node_id;
    let is_named = |node: &&Node| {
        node.description.hostname == name
            || node.spec.name == name
            || !name.is_empty() && node.id.starts_with(name)
    };
    let (own, others): (Vec<&Node>, Vec<&Node>) = nodes
        .iter()
        .filter(is_named)
        .partition(|node| node.id == own_id);
    let (id, hostname) = match others[..] {
        [lost] => (lost.id.as_str(), lost.description.hostname.clone()),
        [] => match (recovery.hostname_in_progress(name).await?, own.first()) {
            (Some(hostname), _) => ("", hostname),
            (None, Some(_)) => {
                server.report(&format!(
                    "it is the node {name} already, and nothing is left to do"
                ));
                return Ok(());
            }
            (None, None) => return Err(CliError::new(format!("node {name} not found"))),
        },
        _ => {
            return Err(CliError::new(format!(
                "node {name} is ambiguous: use its ID"
            )));
        }
    };
    let plan = recovery
        .plan(&[("node", id), ("hostname", &hostname)])
        .await?;
    let mut successor = Successor::new(server, hostname, &plan);
    recovery::print_plan(&plan, std::slice::from_ref(&successor));
    recovery::confirm(matches)?;

    // The lost node is removed only when the server is known to be able to take its place.
    let facts = ensure_daemon(&successor.server, matches).await?;
    successor.prepare(context).await?;
    for lost in &plan.nodes {
        let begin = format!("/swarm/recovery/{}/begin", lost.id);
        context.client.post_empty(&begin).await?;
        if let Some(node) = nodes.iter().find(|node| node.id == lost.id) {
            remove(context, node).await?;
        }
    }
    let joining = Joining {
        is_manager: successor.is_manager(),
        is_paused: successor.starts_paused(&plan),
        ..Joining::of(matches)
    };
    let stored = StoredContext::find(context, &context.name)?;
    let node = add(context, &successor.server, &facts, joining, &stored).await?;
    swarm_context::update(context, &successor.server, &node, facts.has_firewall()).await?;
    successor.node_id = node.id;
    recovery.complete(&plan, &[successor]).await
}

async fn remove(context: &Context, node: &Node) -> Result<(), CliError> {
    println!(
        "Removing the lost node {} ({})",
        node.description.hostname, node.id
    );
    if node.spec.role == "manager" {
        recovery::update_node(context, &node.id, |spec| spec["Role"] = "worker".into()).await?;
    }
    let path = url(&format!("/nodes/{}", node.id), &[("force", "1")]);
    // The leader takes a demoted manager out of the quorum a moment later, and refuses its removal until then.
    recovery::retry(|| async { context.client.delete(&path).await.map(drop) }).await
}
