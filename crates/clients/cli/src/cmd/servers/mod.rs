//! `swarm init ssh://`, `node add`, `node replace` and `swarm restore ssh://`: make a swarm of servers that have only SSH. Each step can be repeated.

mod add;
mod install;
mod recovery;
mod replace;
mod restore;
mod server;
mod server_program;
mod swarm_context;

use std::time::{Duration, Instant};

use serde_json::Value;
use skep_client::Client;
use skep_objects::api::swarm::{Info as SwarmInfo, Swarm};
use skep_objects::api::{node::Node, system::Info};

pub(super) use self::restore::restore_swarm;
pub(super) use self::server::Server;
pub(super) use self::swarm_context::refresh_context;
use super::doctor;
use super::objects::text;
use super::swarm::{encryption, unlock::print_unlock_key};
use super::typed::get;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::{Arity, Command, Matches, command};

const READY_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_PAUSE: Duration = Duration::from_millis(500);
/// A node that has just become a manager opens a new session, and misses a check that runs at that moment.
const RECONNECT_TIME: Duration = Duration::from_secs(3);

pub(super) const COMMANDS: &[Command] = &[
    command(
        "node add",
        &[],
        "[OPTIONS] ssh://[USER@]HOST[:PORT]",
        "Install skep on a server, and add it to the swarm",
        Arity::Exactly(1),
        "--advertise-addr string\n--beside-docker\n--data-path-addr string\n--manager\n--program string",
        |c, m| Box::pin(add::run(c, m)),
    ),
    command(
        "node replace",
        &[],
        "[OPTIONS] NODE ssh://[USER@]HOST[:PORT]",
        "Replace a lost node with a new server, and restore its volumes",
        Arity::Exactly(2),
        "--advertise-addr string\n--beside-docker\n--data-path-addr string\n--password-file string\n--program string\n-y, --yes",
        |c, m| Box::pin(replace::run(c, m)),
    ),
];

/// `request` is the body of `POST /swarm/init`. Returns a context for the server.
pub(super) async fn init(
    context: &Context,
    matches: &Matches,
    mut request: Value,
) -> Result<Context, CliError> {
    let server = Server::new(matches.arg(0))?;
    let mut stored =
        swarm_context::for_first_server(context, &server, matches.given_text("context-name"))?;
    let facts = install::ensure_daemon(&server, matches).await?;
    let client = server.client();
    let state = unlocked_state(&server).await?;
    // A swarm without a quorum cannot list its nodes.
    if !stored.servers().iter().any(|it| state.node_id == it.node) {
        let nodes: Vec<Node> = get(&client, "/nodes").await.unwrap_or_default();
        swarm_context::check_same_swarm(&stored, &server, &nodes)?;
    }
    if state.control_available && request["ForceNewCluster"] != true {
        server.report("it is a manager already, and its swarm's settings are kept");
    } else {
        if let Some(address) = facts
            .address()
            .filter(|_| !matches.given("advertise-addr") && !matches.given("listen-addr"))
        {
            request["AdvertiseAddr"] = address.to_string().into();
        }
        server.report("creating the swarm");
        client
            .post("/swarm/init", &request)
            .await
            .map_err(|it| server.error(it.reason()))?;
    }
    let remote = context.with_client(server.client());
    // Before any step that may fail: the next restart needs the key.
    if matches.flag("autolock") {
        match text(&client.get("/swarm/unlockkey").await?, "/UnlockKey") {
            "" => server.report("autolock stays off: `skep swarm update --autolock` turns it on"),
            _ => print_unlock_key(&remote).await?,
        }
    }
    let node = await_ready(&client, &server, true).await?;
    if matches.flag("encrypt") {
        server.report("encrypting the traffic between nodes");
        encryption::encrypt_new_swarm(&client).await?;
    }
    let swarm: Swarm = get(&client, "/swarm").await?;
    let is_encrypted = encryption::is_used_by(&client, &node.id).await?;
    let rules = public_ports(&swarm, node.manager_addr(), is_encrypted);
    install::open_ports(&server, &facts, &node.status.addr, &rules).await?;
    swarm_context::record(&remote, &mut stored, &server, &node, facts.has_firewall()).await?;
    swarm_context::activate(context, &stored)?;
    Ok(remote)
}

/// The `Swarm` of its `/info`. A locked manager cannot tell which node it is.
async fn unlocked_state(server: &Server) -> Result<SwarmInfo, CliError> {
    let state = get::<Info>(&server.client(), "/info").await?.swarm;
    match state.local_node_state == "locked" {
        true => Err(server.error("it is a locked manager: run `skep swarm unlock` first")),
        false => Ok(state),
    }
}

/// The last step of both commands.
pub(super) async fn run_doctor(context: &Context) -> Result<(), CliError> {
    println!("Running the doctor");
    let mut findings = context.client.get("/swarm/doctor").await?;
    if may_be_reconnecting(&findings) {
        tokio::time::sleep(RECONNECT_TIME).await;
        findings = context.client.get("/swarm/doctor").await?;
    }
    doctor::print(&findings, false)
}

fn may_be_reconnecting(findings: &Value) -> bool {
    let mut all = findings.as_array().into_iter().flatten();
    all.any(|it| it["Level"] != "ok" && matches!(text(it, "/Check"), "path" | "nodes"))
}

fn overlay_port(swarm: &Swarm) -> u32 {
    match swarm.data_path_port {
        0 => 4789,
        port => port,
    }
}

fn tunnel_port(swarm: &Swarm) -> String {
    format!("{}/udp", overlay_port(swarm) + 1)
}

/// Those of the reverse proxy, and those on which peers have to authenticate. A worker may be promoted later.
fn public_ports(swarm: &Swarm, manager_address: &str, is_encrypted: bool) -> Vec<String> {
    let managers = manager_address
        .rsplit_once(':')
        .map_or("2377", |(_, port)| port);
    let tcp = ["80", "443", managers]
        .into_iter()
        .chain((!is_encrypted).then_some("7946"));
    tcp.map(|port| format!("{port}/tcp"))
        .chain([tunnel_port(swarm)])
        .collect()
}

/// Returns the server's node, as the managers see it.
async fn await_ready(
    managers: &Client,
    server: &Server,
    as_manager: bool,
) -> Result<Node, CliError> {
    let info: Info = get(&server.client(), "/info").await?;
    let path = format!("/nodes/{}", info.swarm.node_id);
    let deadline = Instant::now() + READY_TIMEOUT;
    while Instant::now() < deadline {
        let node: Node = get(managers, &path).await.unwrap_or_default();
        if node.is_ready() && (!as_manager || is_working_manager(server, &node).await) {
            let (name, role) = (&node.description.hostname, &node.spec.role);
            server.report(&format!("it is the {role} {name}, at {}", node.status.addr));
            return Ok(node);
        }
        tokio::time::sleep(POLL_PAUSE).await;
    }
    Err(server.error(
        "the node does not become ready: see `skep swarm doctor`, and `journalctl -u skep` there",
    ))
}

/// The others reach a new manager before it has started. Only when it has does its node end the session that it had as a
/// worker, and with it all requests to its engine.
async fn is_working_manager(server: &Server, node: &Node) -> bool {
    node.is_reachable_manager()
        && get::<Info>(&server.client(), "/info")
            .await
            .is_ok_and(|info| info.swarm.control_available)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_doctor_runs_again_only_if_a_node_was_not_reached() {
        let repeats =
            |check, level| may_be_reconnecting(&json!([{"Check": check, "Level": level}]));
        assert!(repeats("path", "problem") && repeats("nodes", "warning"));
        assert!(!repeats("path", "ok") && !repeats("quorum", "warning"));
    }
}
