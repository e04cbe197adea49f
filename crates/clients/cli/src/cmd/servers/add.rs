//! `node add`.

use std::net::IpAddr;

use serde_json::json;
use skep_objects::DATA_PATH_LABEL;
use skep_objects::api::{node::Node, swarm::Swarm};

use super::install::{Facts, ensure_daemon, open_ports};
use super::{
    Server, await_ready, overlay_port, public_ports, run_doctor, swarm_context, tunnel_port,
    unlocked_state,
};
use crate::cmd::swarm::encryption;
use crate::cmd::typed::get;
use crate::cmd::versioned::Update;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::stored_context::StoredContext;

/// How a server joins the swarm.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Joining<'a> {
    pub advertise_addr: &'a str,
    pub data_path_addr: &'a str,
    pub is_manager: bool,
    /// It gets no tasks until it is made active.
    pub is_paused: bool,
}

impl<'a> Joining<'a> {
    /// With the addresses of the command's flags.
    pub fn of(matches: &'a Matches) -> Self {
        Self {
            advertise_addr: matches.text("advertise-addr"),
            data_path_addr: matches.text("data-path-addr"),
            ..Self::default()
        }
    }
}

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let server = Server::new(matches.arg(0))?;
    // Nothing is installed for a swarm that does not answer.
    context.client.get("/swarm").await?;
    let facts = ensure_daemon(&server, matches).await?;
    let joining = Joining {
        is_manager: matches.flag("manager"),
        ..Joining::of(matches)
    };
    let stored = StoredContext::find(context, &context.name)?;
    let node = add(context, &server, &facts, joining, &stored).await?;
    swarm_context::update(context, &server, &node, facts.has_firewall()).await?;
    run_doctor(context).await
}

/// Makes a server whose daemon runs a node of the swarm. `stored` lists the servers whose firewalls have to admit it.
pub(super) async fn add(
    context: &Context,
    server: &Server,
    facts: &Facts,
    joining: Joining<'_>,
    stored: &StoredContext,
) -> Result<Node, CliError> {
    let swarm: Swarm = get(&context.client, "/swarm").await?;
    let nodes: Vec<Node> = get(&context.client, "/nodes").await?;
    let state = unlocked_state(server).await?;
    let manager = nodes.iter().find(|node| node.is_reachable_manager());
    let is_encrypted = match manager {
        Some(manager) => encryption::is_used_by(&context.client, &manager.id).await?,
        None => false,
    };
    if nodes.iter().any(|it| it.id == state.node_id) {
        server.report("it is a node of this swarm already, and its addresses are kept");
    } else if state.local_node_state == "inactive" {
        if is_encrypted {
            // The join tests this port.
            let own = facts
                .address()
                .map(|own| own.to_string())
                .unwrap_or_default();
            open_ports(server, facts, &own, &[tunnel_port(&swarm)]).await?;
        }
        join(server, joining, &swarm, &nodes).await?;
    } else {
        return Err(in_another_swarm(server));
    }
    let mut node = await_ready(&context.client, server, false).await?;
    // Plain packets of overlay networks are not authenticated, so only nodes may send them.
    let overlay_from = |node: &Node| {
        let address = data_path_address(node).filter(|_| !is_encrypted)?;
        Some(format!("{}@{address}", overlay_port(&swarm)))
    };
    let others: Vec<&Node> = nodes.iter().filter(|it| it.id != node.id).collect();
    let mut rules = public_ports(&swarm, node.manager_addr(), is_encrypted);
    rules.extend(others.iter().filter_map(|it| overlay_from(it)));
    open_ports(server, facts, &node.status.addr, &rules).await?;
    let rule: Vec<String> = overlay_from(&node).into_iter().collect();
    for known in stored
        .servers()
        .iter()
        .filter(|it| it.has_firewall && !is_encrypted)
    {
        if let Some(peer) = others.iter().find(|it| it.id == known.node) {
            let other = Server::new(&known.url)?;
            let opened = async {
                open_ports(&other, &Facts::of(&other).await?, &peer.status.addr, &rule).await
            };
            if let Err(error) = opened.await {
                eprintln!(
                    "WARNING: {error}\nIts firewall is still closed to the new node. Repeat this command later."
                );
            }
        }
    }
    // Only now that its port is open: a manager that cannot be reached may cost the quorum.
    if joining.is_manager && !node.is_manager() {
        let path = format!("/nodes/{}", node.id);
        let read = context.client.get(&path).await?;
        let mut spec = read["Spec"].clone();
        spec["Role"] = "manager".into();
        Update::of(&path, &read).send(context, &spec).await?;
        node = await_ready(&context.client, server, true).await?;
    }
    Ok(node)
}

pub(super) fn in_another_swarm(server: &Server) -> CliError {
    server.error(
        "it is in another swarm, or was removed from this one: run `skep swarm leave` there first",
    )
}

async fn join(
    server: &Server,
    joining: Joining<'_>,
    swarm: &Swarm,
    nodes: &[Node],
) -> Result<(), CliError> {
    server.report("joining the swarm");
    let managers = nodes.iter().filter(|it| it.is_reachable_manager());
    let request = json!({
        "ListenAddr": "0.0.0.0:2377",
        "AdvertiseAddr": joining.advertise_addr,
        "DataPathAddr": joining.data_path_addr,
        "Availability": if joining.is_paused { "pause" } else { "" },
        "RemoteAddrs": managers.map(Node::manager_addr).collect::<Vec<_>>(),
        "JoinToken": swarm.join_tokens.worker,
    });
    let joined = server.client().post("/swarm/join", &request).await;
    joined
        .map(drop)
        .map_err(|error| server.error(error.reason()))
}

fn data_path_address(node: &Node) -> Option<IpAddr> {
    let label = node.description.engine.labels.get(DATA_PATH_LABEL);
    label
        .into_iter()
        .chain([&node.status.addr])
        .filter_map(|it| it.parse().ok())
        .find(|it: &IpAddr| !it.is_unspecified())
}
