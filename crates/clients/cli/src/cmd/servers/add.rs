//! `node add`.

use std::net::IpAddr;

use serde_json::json;
use skep_objects::DATA_PATH_LABEL;
use skep_objects::api::{node::Node, swarm::Swarm};

use super::install::{Facts, ensure_daemon, open_ports};
use super::{
    Server, await_ready, overlay_port, public_ports, run_doctor, swarm_context, unlocked_state,
};
use crate::cmd::swarm::encryption;
use crate::cmd::typed::get;
use crate::cmd::versioned::Update;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::stored_context::StoredContext;

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let server = Server::new(matches.arg(0))?;
    let swarm: Swarm = get(&context.client, "/swarm").await?;
    let nodes: Vec<Node> = get(&context.client, "/nodes").await?;
    let facts = ensure_daemon(&server, matches).await?;
    let state = unlocked_state(&server).await?;
    if nodes.iter().any(|it| it.id == state.node_id) {
        server.report("it is a node of this swarm already, and its addresses are kept");
    } else if state.local_node_state == "inactive" {
        join(&server, matches, &swarm, &nodes).await?;
    } else {
        return Err(server.error("it is in another swarm, or was removed from this one: run `skep swarm leave` there first"));
    }
    let mut node = await_ready(&context.client, &server, false).await?;
    let is_encrypted = encryption::paths_of(&context.client, &node.id)
        .await
        .is_some();
    // Plain packets of overlay networks are not authenticated, so only nodes may send them.
    let overlay_from = |node: &Node| {
        let address = data_path_address(node).filter(|_| !is_encrypted)?;
        Some(format!("{}@{address}", overlay_port(&swarm)))
    };
    let others: Vec<&Node> = nodes.iter().filter(|it| it.id != node.id).collect();
    let mut rules = public_ports(&swarm, node.manager_addr(), is_encrypted);
    rules.extend(others.iter().filter_map(|it| overlay_from(it)));
    open_ports(&server, &facts, &node.status.addr, &rules).await?;
    let stored = StoredContext::find(context, &context.name)?;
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
    if matches.flag("manager") && !node.is_manager() {
        let path = format!("/nodes/{}", node.id);
        let read = context.client.get(&path).await?;
        let mut spec = read["Spec"].clone();
        spec["Role"] = "manager".into();
        Update::of(&path, &read).send(context, &spec).await?;
        node = await_ready(&context.client, &server, true).await?;
    }
    swarm_context::update(context, &server, &node, facts.has_firewall()).await?;
    run_doctor(context).await
}

async fn join(
    server: &Server,
    matches: &Matches,
    swarm: &Swarm,
    nodes: &[Node],
) -> Result<(), CliError> {
    server.report("joining the swarm");
    let managers = nodes.iter().filter(|it| it.is_reachable_manager());
    let request = json!({
        "ListenAddr": "0.0.0.0:2377",
        "AdvertiseAddr": matches.text("advertise-addr"),
        "DataPathAddr": matches.text("data-path-addr"),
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
