//! `swarm upgrade`: has every node check the new program, and then restarts them with it one at a time.

mod health;
mod lock;
mod node;
mod plan;
mod requests;

use std::time::Duration;

use futures::FutureExt as _;
use skep_objects::go_duration;

use self::health::Limits;
use self::lock::Lock;
use self::node::{File, Node};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::{Arity, Command, Matches, command};

const SKIPPED_HEADING: &str = "These nodes were not upgraded:";

pub(super) const COMMANDS: &[Command] = &[command(
    "swarm upgrade",
    &[],
    "[OPTIONS] FILE [FILE...]",
    "Upgrade skep on all nodes, one at a time",
    Arity::AtLeast(1),
    "--dry-run\n--monitor duration=15s\n--sha256 list\n--ssh list\n--timeout duration=2m0s",
    |c, m| Box::pin(run(c, m)),
)];

async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let duration = |flag| {
        let text = matches.text(flag);
        go_duration::parse_length(text)
            .ok_or_else(|| CliError::bad_flag(text, &format!("--{flag}"), "must not be negative"))
    };
    let limits = Limits {
        monitor: duration("monitor")?,
        timeout: duration("timeout")?,
    };
    if limits.timeout < limits.monitor + Duration::from_secs(5) {
        return Err(CliError::new(
            "--timeout must be at least 5s longer than --monitor",
        ));
    }
    let limits = (!matches.flag("dry-run")).then_some(limits);
    let result = plan_and_upgrade(context, matches, limits).await;
    if let Err(error) = &result
        && limits.is_some()
    {
        audit_failure(context, error).await;
    }
    result
}

async fn audit_failure(context: &Context, error: &CliError) {
    // Unless they list skipped nodes, further lines may quote a daemon's log.
    let reason = match error.reason().lines().next() {
        Some(first) if first != SKIPPED_HEADING => first.to_owned(),
        _ => error.reason().replace('\n', " "),
    };
    let path = skep_client::url("/system/upgrade/failure", &[("reason", &reason)]);
    // The manager may be down, or of a release without this route. The user gets the error anyway.
    let _ = requests::timed(context.client.post_empty(&path)).await;
}

async fn plan_and_upgrade(
    context: &Context,
    matches: &Matches,
    limits: Option<Limits>,
) -> Result<(), CliError> {
    let mut files = Vec::new();
    for path in matches.args() {
        files.push(File::open(path, matches.list("sha256")).await?);
    }
    let (nodes, skipped) = plan::nodes(context, matches.list("ssh")).await?;
    let lock = Lock::take(context).await?;
    let result = tokio::select! {
        result = upgrade(context, &lock, &nodes, &skipped, &files, limits) => result,
        never = lock.keep() => match never {},
    };
    for node in &nodes {
        node.clean_up().await;
    }
    result.and(lock.release().await)?;
    let reasons: Vec<String> = skipped
        .iter()
        .map(|it| it.error(&it.before.refusal).to_string())
        .collect();
    match reasons.is_empty() {
        true => Ok(()),
        false => Err(CliError::new(format!(
            "{SKIPPED_HEADING}\n{}",
            reasons.join("\n")
        ))),
    }
}

/// Without limits, the files are only checked.
async fn upgrade(
    context: &Context,
    lock: &Lock<'_>,
    nodes: &[Node],
    skipped: &[Node],
    files: &[File],
    limits: Option<Limits>,
) -> Result<(), CliError> {
    let stop = super::stop_signal::listen()?.shared();
    let mut staged = tokio::select! {
        staged = stage(context, nodes, files) => staged,
        () = stop.clone() => Err(CliError::new("interrupted")),
    }
    .map_err(|error| CliError::new(format!("{error}\nNo node was changed.")))?;
    let total = staged.len();
    let Some(limits) = limits else {
        println!("Nodes that would be upgraded: {total}");
        return Ok(());
    };
    for node in nodes.iter().chain(skipped) {
        node.forget_failure().await?;
    }
    for done in 0..total {
        let step = async {
            if stop.peek().is_some() {
                return Err(CliError::new("interrupted"));
            }
            let leader = health::leader_of_all_managers(context).await?;
            staged.sort_by_key(|(node, _)| (node.id == leader, node.rank()));
            let (node, digest) = staged.remove(0);
            let progress = format!("{}: restarting (node {} of {total})", node.name, done + 1);
            lock.set(&node.id, &progress).await?;
            health::report(&progress);
            let mut restart = health::restart(context, node, &digest, limits).boxed();
            tokio::select! {
                result = &mut restart => return result,
                () = stop.clone() => health::report("Stopping after this node."),
            }
            restart.await
        };
        step.await.map_err(|error| {
            CliError::new(format!(
                "{error}\nThe upgrade has stopped after {done} of {total} nodes."
            ))
        })?;
    }
    health::report(&format!("Nodes upgraded: {total}"));
    Ok(())
}

/// Returns the nodes that run another program, each with the digest of its new one.
async fn stage<'a>(
    context: &Context,
    nodes: &'a [Node],
    files: &[File],
) -> Result<Vec<(&'a Node, String)>, CliError> {
    for node in nodes {
        node.discard().await?;
    }
    let mut staged = Vec::new();
    for node in nodes {
        let (file, digest) = node.stage_any(context, files).await?;
        if digest == node.before.digest {
            println!("{}: up to date", node.name);
        } else {
            println!("{}: ready for {}", node.name, file.path.display());
            staged.push((node, digest));
        }
    }
    Ok(staged)
}
