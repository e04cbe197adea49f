//! Finds out how each node can be upgraded, before anything is changed.

use skep_client::upgrade::{Phase, Status};
use skep_client::{Client, Endpoint};
use skep_objects::api::{node::Node as ApiNode, swarm::Swarm, swarm::UnlockKey, system::Info};
use skep_objects::capabilities::OUTDATED;

use super::autolock::Unlocker;
use super::differences;
use super::health::leader_of_all_managers;
use super::node::{File, Node};
use super::requests::eventually;
use crate::cmd::servers::Server;
use crate::cmd::swarm::encryption;
use crate::cmd::typed::get;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::stored_context::StoredContext;

pub(super) struct Plan {
    /// `--encrypt=false` was given.
    pub keeps_plain_text: bool,
    pub files: Vec<File>,
    pub nodes: Vec<Node>,
    pub skipped: Vec<Node>,
}

impl Plan {
    pub async fn make(context: &Context, matches: &Matches) -> Result<Self, CliError> {
        let mut files = Vec::new();
        for path in matches.args() {
            files.push(File::open(path, matches.list("sha256")).await?);
        }
        let (nodes, skipped) = nodes(context, matches.list("ssh")).await?;
        differences::check(context, matches).await?;
        Ok(Self {
            keeps_plain_text: encryption::is_declined(matches),
            files,
            nodes,
            skipped,
        })
    }
}

/// The nodes to upgrade, and those that are skipped. `ssh` has the values of that flag.
async fn nodes(context: &Context, ssh: &[String]) -> Result<(Vec<Node>, Vec<Node>), CliError> {
    let swarm: Swarm = get(&context.client, "/swarm").await?;
    let unlock_key = match swarm.spec.encryption_config.auto_lock_managers {
        true => Some(get::<UnlockKey>(&context.client, "/swarm/unlockkey").await?),
        false => None,
    };
    let mut all: Vec<ApiNode> = get(&context.client, "/nodes").await?;
    all.sort_by(|a, b| crate::output::natural_cmp(name_of(a), name_of(b)));
    refuse_outdated(&all)?;
    leader_of_all_managers(context).await?;
    for (name, url) in ssh.iter().filter_map(|it| it.split_once('=')) {
        Server::new(url)?;
        if !all.iter().any(|it| name_of(it) == name || it.id == name) {
            return Err(CliError::bad_flag(name, "--ssh", "no such node"));
        }
    }
    let (mut nodes, mut skipped) = (Vec::new(), Vec::new());
    for object in &all {
        let id = object.id.as_str();
        let mut node = Node {
            id: id.to_owned(),
            name: name_of(object).to_owned(),
            is_manager: object.is_manager(),
            engine: context.client.of_node(id),
            before: Status::default(),
            unlocker: None,
        };
        node.before = status_before(&node, object).await;
        if node.before.outcome.phase == Phase::Installing {
            return Err(CliError::new(format!(
                "another upgrade is in progress on {}",
                node.name
            )));
        }
        if node.before.refusal.is_empty() {
            if let Some(key) = unlock_key.as_ref().filter(|_| node.is_manager) {
                node.unlocker = Some(Unlocker {
                    daemon: direct_client(context, object, ssh).await?,
                    key: key.unlock_key.clone(),
                });
            }
            nodes.push(node);
        } else {
            println!("{}: skipped", node.name);
            skipped.push(node);
        }
    }
    Ok((nodes, skipped))
}

fn name_of(node: &ApiNode) -> &str {
    &node.description.hostname
}

/// A node that is skipped has the reason as its refusal.
async fn status_before(node: &Node, object: &ApiNode) -> Status {
    let refusal = if object.is_down() {
        "it is down".to_owned()
    } else if object.runs_dockerd() {
        "it runs dockerd".to_owned()
    } else {
        match eventually(|| node.status()).await {
            Ok(status) => return status,
            Err(error) => format!("it does not answer: {}", error.reason()),
        }
    };
    Status {
        refusal,
        ..Status::default()
    }
}

/// A node that is down is skipped, whatever it ran last.
fn refuse_outdated(nodes: &[ApiNode]) -> Result<(), CliError> {
    let outdated = nodes
        .iter()
        .filter(|node| node.is_outdated() && !node.is_down());
    let lines = Vec::from_iter(outdated.map(|node| format!("{}: {OUTDATED}", name_of(node))));
    if lines.is_empty() {
        return Ok(());
    }
    Err(CliError::new(format!(
        "{}\nNo node was changed.",
        lines.join("\n")
    )))
}

/// A client that reaches the manager also while it is locked.
async fn direct_client(
    context: &Context,
    node: &ApiNode,
    ssh: &[String],
) -> Result<Client, CliError> {
    let own = &context.client;
    if let Endpoint::Unix(socket) = own.endpoint()?
        && get::<Info>(own, "/info").await?.swarm.node_id == node.id
    {
        let endpoint = Endpoint::Unix(socket.clone());
        return Ok(Client::new(Ok(endpoint), None, Vec::new()));
    }
    let server = log_in(context, node, ssh).await?;
    Ok(server.client())
}

/// Finds the node's server, by `--ssh`, the context or its address, and checks that it is this node.
async fn log_in(context: &Context, node: &ApiNode, ssh: &[String]) -> Result<Server, CliError> {
    let name = name_of(node);
    let named = ssh
        .iter()
        .filter_map(|it| it.split_once('='))
        .find(|(it, _)| *it == name || node.id == *it);
    let user = ssh.iter().find(|it| !it.contains('='));
    let known = StoredContext::find(context, &context.name)?.servers();
    let known = known
        .into_iter()
        .find(|it| it.node == node.id && user.is_none());
    let user = user.map_or("root", String::as_str);
    let server = Server::new(&match (named, known, node.status.addr.as_str()) {
        (Some((_, url)), ..) => url.to_owned(),
        (_, Some(known), _) => known.url,
        (.., address) if address.contains(':') => format!("ssh://{user}@[{address}]"),
        (.., address) => format!("ssh://{user}@{address}"),
    })?;
    println!(
        "{name}: it is unlocked after its restart over {}",
        server.url
    );
    let advice = format!("Say how to reach {name}: --ssh USER, or --ssh {name}=ssh://USER@HOST");
    let info: Info = get(&server.client(), "/info")
        .await
        .map_err(|error| CliError::new(format!("{error}\n{advice}")))?;
    if info.swarm.node_id != node.id {
        return Err(server.error(&format!("it is not the node {name}.\n{advice}")));
    }
    Ok(server)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use skep_objects::capabilities::own_labels;

    use super::*;

    fn check(state: &str, labels: Value) -> Result<(), String> {
        let description = json!({"Hostname": "a", "Engine": {"Labels": labels}});
        let nodes = json!([{"Status": {"State": state}, "Description": description}]);
        let nodes: Vec<ApiNode> = crate::cmd::typed::decode(nodes).unwrap();
        refuse_outdated(&nodes).map_err(|error| error.to_string())
    }

    #[test]
    fn a_running_skep_before_0_3_0_refuses_the_upgrade() {
        let outdated = json!({"skep.capabilities": "releases,upgrade"});
        let refusal = check("ready", outdated.clone()).unwrap_err();
        assert!(refusal.starts_with("a: "), "{refusal}");
        assert!(refusal.contains("upgrade it to 0.3.0 first"), "{refusal}");
        assert_eq!(check("down", outdated), Ok(()));
        assert_eq!(check("ready", json!({})), Ok(()), "a dockerd is skipped");
        assert_eq!(check("ready", Value::from_iter(own_labels(true))), Ok(()));
    }
}
