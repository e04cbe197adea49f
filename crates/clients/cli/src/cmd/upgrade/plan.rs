//! Finds out how each node can be upgraded, before anything is changed.

use skep_objects::api::{node::Node as ApiNode, swarm::Swarm, system::Info};
use skep_objects::capabilities::Capability;
use skep_upgrade_protocol::{Phase, Status};

use super::health::leader_of_all_managers;
use super::node::{File, Node, OverSsh};
use crate::cmd::servers::Server;
use crate::cmd::typed::get;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;

pub(super) struct Plan {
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
        Ok(Self {
            files,
            nodes,
            skipped,
        })
    }
}

/// The nodes to upgrade, and those that are skipped. `ssh` has the values of that flag.
async fn nodes(context: &Context, ssh: &[String]) -> Result<(Vec<Node>, Vec<Node>), CliError> {
    let swarm: Swarm = get(&context.client, "/swarm").await?;
    if swarm.spec.encryption_config.auto_lock_managers {
        return Err(CliError::new(
            "managers would be locked after their restart: run `skep swarm update --autolock=false` first",
        ));
    }
    leader_of_all_managers(context).await?;
    let mut all: Vec<ApiNode> = get(&context.client, "/nodes").await?;
    all.sort_by(|a, b| crate::output::natural_cmp(name_of(a), name_of(b)));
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
            ssh: None,
        };
        match node.status().await {
            _ if object.is_down() => node.before.refusal = "it is down".to_owned(),
            Ok(status) if status.outcome.phase == Phase::Installing => {
                return Err(CliError::new(format!(
                    "another upgrade is in progress on {}",
                    node.name
                )));
            }
            Ok(status) => node.before = status,
            Err(error) if object.lacks(Capability::Upgrade) && error.is_not_found() => {
                node.ssh = Some(over_ssh(object, ssh).await?)
            }
            Err(error) => {
                node.before.refusal =
                    format!("it runs dockerd, or does not answer: {}", error.reason())
            }
        }
        if node.before.refusal.is_empty() {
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

/// For a release without the routes of upgrades.
async fn over_ssh(node: &ApiNode, ssh: &[String]) -> Result<OverSsh, CliError> {
    let name = name_of(node);
    let named = ssh
        .iter()
        .filter_map(|it| it.split_once('='))
        .find(|(it, _)| *it == name || node.id == *it);
    let user = ssh
        .iter()
        .find(|it| !it.contains('='))
        .map_or("root", String::as_str);
    let server = Server::new(&match (named, node.status.addr.as_str()) {
        (Some((_, url)), _) => url.to_owned(),
        (None, address) if address.contains(':') => format!("ssh://{user}@[{address}]"),
        (None, address) => format!("ssh://{user}@{address}"),
    })?;
    println!("{name}: its release is upgraded over {}", server.url);
    let advice = format!("Say how to reach {name}: --ssh USER, or --ssh {name}=ssh://USER@HOST");
    let info: Info = get(&server.client(), "/info")
        .await
        .map_err(|error| CliError::new(format!("{error}\n{advice}")))?;
    if info.swarm.node_id != node.id {
        return Err(server.error(&format!("it is not the node {name}.\n{advice}")));
    }
    if !info.live_restore_enabled {
        return Err(server.error("its containers stop with its daemon (live-restore is false): drain it, and upgrade it by hand"));
    }
    Ok(OverSsh {
        server,
        data_root: info.docker_root_dir,
    })
}
