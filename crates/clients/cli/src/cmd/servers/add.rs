//! `node add`.

use std::net::IpAddr;

use serde_json::{Value, json};
use skep_objects::DATA_PATH_LABEL;

use super::install::{Facts, ensure_daemon, open_ports};
use super::{
    Server, await_ready, overlay_port, public_ports, run_doctor, swarm_context, unlocked_state,
};
use crate::cmd::objects::text;
use crate::cmd::versioned::Update;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::stored_context::StoredContext;

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let server = Server::new(matches.arg(0))?;
    let (swarm, nodes) = (
        context.client.get("/swarm").await?,
        context.client.get("/nodes").await?,
    );
    let nodes = nodes.as_array().map_or(&[][..], Vec::as_slice);
    let facts = ensure_daemon(&server, matches).await?;
    let state = unlocked_state(&server).await?;
    if nodes.iter().any(|it| it["ID"] == state["NodeID"]) {
        server.report("it is a node of this swarm already, and its addresses are kept");
    } else if state["LocalNodeState"] == "inactive" {
        join(&server, matches, &swarm, nodes).await?;
    } else {
        return Err(server.error("it is in another swarm, or was removed from this one: run `skep swarm leave` there first"));
    }
    let mut node = await_ready(&context.client, &server, false).await?;
    // Packets of overlay networks are not authenticated, so only nodes may send them.
    let overlay_from = |node: &Value| {
        Some(format!(
            "{}@{}",
            overlay_port(&swarm),
            data_path_address(node)?
        ))
    };
    let others: Vec<&Value> = nodes.iter().filter(|it| it["ID"] != node["ID"]).collect();
    let mut rules = public_ports(&swarm, text(&node, "/ManagerStatus/Addr"));
    rules.extend(others.iter().filter_map(|it| overlay_from(it)));
    open_ports(&server, &facts, text(&node, "/Status/Addr"), &rules).await?;
    let stored = StoredContext::find(context, &context.name)?;
    let rule: Vec<String> = overlay_from(&node).into_iter().collect();
    for known in stored.servers().iter().filter(|it| it.has_firewall) {
        if let Some(peer) = others.iter().find(|it| it["ID"] == known.node) {
            let other = Server::new(&known.url)?;
            let opened = async {
                open_ports(
                    &other,
                    &Facts::of(&other).await?,
                    text(peer, "/Status/Addr"),
                    &rule,
                )
                .await
            };
            if let Err(error) = opened.await {
                eprintln!(
                    "WARNING: {error}\nIts firewall is still closed to the new node. Repeat this command later."
                );
            }
        }
    }
    // Only now that its port is open: a manager that cannot be reached may cost the quorum.
    if matches.flag("manager") && node["ManagerStatus"].is_null() {
        let (path, mut spec) = (
            format!("/nodes/{}", text(&node, "/ID")),
            node["Spec"].clone(),
        );
        spec["Role"] = "manager".into();
        Update::of(&path, &node).send(context, &spec).await?;
        node = await_ready(&context.client, &server, true).await?;
    }
    swarm_context::update(context, &server, &node, facts.has_firewall()).await?;
    run_doctor(context).await
}

async fn join(
    server: &Server,
    matches: &Matches,
    swarm: &Value,
    nodes: &[Value],
) -> Result<(), CliError> {
    server.report("joining the swarm");
    let managers = nodes
        .iter()
        .map(|it| &it["ManagerStatus"])
        .filter(|it| it["Reachability"] == "reachable");
    let request = json!({
        "ListenAddr": "0.0.0.0:2377",
        "AdvertiseAddr": matches.text("advertise-addr"),
        "DataPathAddr": matches.text("data-path-addr"),
        "RemoteAddrs": managers.map(|it| &it["Addr"]).collect::<Vec<_>>(),
        "JoinToken": swarm["JoinTokens"]["Worker"],
    });
    let joined = server.client().post("/swarm/join", &request).await;
    joined
        .map(drop)
        .map_err(|error| server.error(error.reason()))
}

fn data_path_address(node: &Value) -> Option<IpAddr> {
    let places = [
        &node["Description"]["Engine"]["Labels"][DATA_PATH_LABEL],
        &node["Status"]["Addr"],
    ];
    places
        .into_iter()
        .filter_map(|it| it.as_str()?.parse().ok())
        .find(|it: &IpAddr| !it.is_unspecified())
}
