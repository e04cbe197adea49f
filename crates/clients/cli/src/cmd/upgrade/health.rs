//! Restarts a node with its staged program, and confirms that once the node has stayed healthy.

use std::io::Write as _;
use std::time::{Duration, Instant};

use serde_json::Value;
use skep_upgrade_protocol::{Phase, Status};

use super::node::Node;
use super::requests::{POLL_PAUSE, eventually, timed};
use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::CliError;

/// For the stop of a daemon, and the start of the previous one after a rollback.
const RESTART_TIME: Duration = Duration::from_secs(150);

const PROGRESS_PERIOD: Duration = Duration::from_secs(30);
const NOT_CONNECTED: &str = "its new daemon is not connected to the leader";

#[derive(Clone, Copy)]
pub(super) struct Limits {
    pub monitor: Duration,
    pub timeout: Duration,
}

/// A terminal that was closed must not end the command while a node waits for its confirmation.
pub(super) fn report(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

fn is_up(node: &Value) -> bool {
    node["Status"]["State"] == "ready"
        && (node["ManagerStatus"].is_null() || node["ManagerStatus"]["Reachability"] == "reachable")
}

/// The leader's id. An error unless all managers are up, because a restart could then cost the quorum.
pub(super) async fn leader_of_all_managers(context: &Context) -> Result<String, CliError> {
    eventually(|| async {
        let nodes = context.client.get("/nodes").await?;
        let managers = || {
            nodes
                .as_array()
                .into_iter()
                .flatten()
                .filter(|it| it["ManagerStatus"].is_object())
        };
        if let Some(lost) = managers().find(|it| !is_up(it)) {
            return Err(CliError::new(format!(
                "the manager {} is not reachable: start or demote it first",
                text(lost, "/Description/Hostname")
            )));
        }
        let leader = managers().find(|it| it["ManagerStatus"]["Leader"] == true);
        leader
            .map(|it| text(it, "/ID").to_owned())
            .ok_or_else(|| CliError::new("the swarm has no leader"))
    })
    .await
}

pub(super) async fn restart(
    context: &Context,
    node: &Node,
    digest: &str,
    limits: Limits,
) -> Result<(), CliError> {
    // The restart may cut off the answer, so the node's status decides.
    let refusal = node.install(digest, limits.timeout).await.err();
    // A package restarts the daemon twice.
    let deadline = Instant::now() + 2 * limits.timeout + RESTART_TIME;
    let (mut healthy_since, mut confirmed, mut reported) = (None, None, Instant::now());
    let mut complaint = NOT_CONNECTED.to_owned();
    while Instant::now() < deadline {
        tokio::time::sleep(POLL_PAUSE).await;
        if reported.elapsed() > PROGRESS_PERIOD {
            reported = Instant::now();
            report(&format!("{}: waiting: {complaint}", node.name));
        }
        let Ok(status) = node.status_of_any_release().await else {
            if healthy_since.take().is_some() {
                NOT_CONNECTED.clone_into(&mut complaint);
            }
            continue;
        };
        match (status.outcome.phase, status.digest == digest) {
            (Phase::Done, true) => {
                report(&format!("{}: upgraded", node.name));
                return Ok(());
            }
            (Phase::Installing, true) => {}
            (Phase::Installing, false) if status.pid != node.before.pid => {
                "its daemon runs another program than the file".clone_into(&mut complaint);
                continue;
            }
            (Phase::Installing, false) | (Phase::RolledBack, true) => continue,
            (Phase::RolledBack, false) => {
                return Err(node.error(&format!(
                    "rolled back, because {}\nLast health check: {complaint}",
                    status.outcome.message
                )));
            }
            _ => {
                return Err(node.error(
                    refusal
                        .as_ref()
                        .map_or("its upgrade was interrupted", CliError::reason),
                ));
            }
        }
        if let Err(error) = check(context, node, &status).await {
            (healthy_since, complaint) = (None, error.reason().to_owned());
            continue;
        }
        "it is healthy, and is being monitored".clone_into(&mut complaint);
        healthy_since.take_if(|(pid, _)| *pid != status.pid);
        if healthy_since
            .get_or_insert((status.pid, Instant::now()))
            .1
            .elapsed()
            >= limits.monitor
            && confirmed != Some(status.pid)
        {
            let path = format!("/system/upgrade/confirm?package={}", confirmed.is_some());
            if timed(node.engine.post_empty(&path)).await.is_ok() {
                confirmed = Some(status.pid);
            }
        }
    }
    Err(node.error(
        "it does not answer, not even with its previous program: see `journalctl -u skep` there",
    ))
}

/// The node has answered through the leader, so it has a session.
async fn check(context: &Context, node: &Node, status: &Status) -> Result<(), CliError> {
    if let Some(name) = status
        .failing
        .iter()
        .find(|it| !node.before.failing.contains(it))
    {
        return Err(CliError::new(format!("{name} keeps failing")));
    }
    if node.is_manager {
        timed(node.engine.get("/swarm")).await?;
    }
    match is_up(&timed(context.client.get(&format!("/nodes/{}", node.id))).await?) {
        true => Ok(()),
        false => Err(CliError::new(
            "it is not ready, or not reachable as a manager",
        )),
    }
}
