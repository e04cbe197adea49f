//! Restarts a node with its staged program, and confirms that once the node has stayed healthy.

use std::io::Write as _;
use std::time::{Duration, Instant};

use skep_client::upgrade::{Phase, Status};
use skep_objects::api::node::Node as ApiNode;

use super::node::Node;
use super::requests::{POLL_PAUSE, eventually, timed};
use crate::cmd::typed::get;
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

fn is_up(node: &ApiNode) -> bool {
    node.is_ready() && (!node.is_manager() || node.is_reachable_manager())
}

/// The leader's id. An error unless all managers are up, because a restart could then cost the quorum.
pub(super) async fn leader_of_all_managers(context: &Context) -> Result<String, CliError> {
    eventually(|| async {
        let nodes: Vec<ApiNode> = get(&context.client, "/nodes").await?;
        leader_if_all_up(&nodes)
    })
    .await
}

fn leader_if_all_up(nodes: &[ApiNode]) -> Result<String, CliError> {
    if let Some(lost) = nodes.iter().find(|it| it.is_manager() && !is_up(it)) {
        return Err(CliError::new(format!(
            "the manager {} is not reachable: start or demote it first",
            lost.description.hostname
        )));
    }
    let leader = nodes.iter().find(|it| it.is_leader());
    leader
        .map(|it| it.id.clone())
        .ok_or_else(|| CliError::new("the swarm has no leader"))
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
        // Before the status, which would wait for the node's session.
        if let Some(unlocker) = &node.unlocker
            && let Err(error) = unlocker.unlock_if_locked().await
        {
            complaint = format!("it cannot be unlocked: {}", error.reason());
            continue;
        }
        let Ok(status) = node.status().await else {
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
    let found: ApiNode = timed(get(&context.client, &format!("/nodes/{}", node.id))).await?;
    match is_up(&found) {
        true => Ok(()),
        false => Err(CliError::new(
            "it is not ready, or not reachable as a manager",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_needs_all_managers_but_no_worker() {
        let leader_with = |state: &str, reachability: &str| {
            let nodes = serde_json::json!([
                {"ID": "a", "Status": {"State": "ready"}, "ManagerStatus": {"Leader": true, "Reachability": "reachable"}},
                {"ID": "b", "Status": {"State": state}, "ManagerStatus": {"Reachability": reachability}},
                {"ID": "c", "Status": {"State": "down"}},
            ]);
            let nodes: Vec<ApiNode> = crate::cmd::typed::decode(nodes).unwrap();
            leader_if_all_up(&nodes)
        };
        assert_eq!(leader_with("ready", "reachable").unwrap(), "a");
        assert!(leader_with("ready", "unreachable").is_err());
        assert!(leader_with("down", "reachable").is_err());
        assert!(leader_if_all_up(&[]).is_err());
    }
}
