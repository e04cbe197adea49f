//! `swarm upgrade`: has every node check the new program, and then restarts them with it one at a time.

mod audit;
mod autolock;
mod differences;
mod health;
mod lock;
mod node;
mod plan;
mod requests;

use std::time::Duration;

use futures::FutureExt as _;
use skep_objects::go_duration;

use self::audit::SKIPPED_HEADING;
use self::health::Limits;
use self::lock::Lock;
use self::node::Node;
use self::plan::Plan;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::{Arity, Command, Matches, command};

pub(super) const COMMANDS: &[Command] = &[command(
    "swarm upgrade",
    &[],
    "[OPTIONS] FILE [FILE...]",
    "Upgrade skep on all nodes, one at a time",
    Arity::AtLeast(1),
    "--accept-labels\n--dry-run\n--encrypt\n--monitor duration=15s\n--sha256 list\n--ssh list\n--timeout duration=2m0s",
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
    // First, so that a denied request is in the audit log as an upgrade.
    if let Err(error) = context.client.get("/system/upgrade").await
        && !error.is_not_found()
    {
        return Err(error);
    }
    let result = match Plan::make(context, matches).await {
        Ok(plan) => upgrade_with_lock(context, &plan, limits).await,
        Err(error) => Err(error),
    };
    if let Err(error) = &result
        && limits.is_some()
    {
        audit::report_failure(context, error).await;
    }
    result
}

async fn upgrade_with_lock(
    context: &Context,
    plan: &Plan,
    limits: Option<Limits>,
) -> Result<(), CliError> {
    let lock = Lock::take(context).await?;
    let result = tokio::select! {
        result = upgrade(context, &lock, plan, limits) => result,
        never = lock.keep() => match never {},
    };
    for node in &plan.nodes {
        node.clean_up().await;
    }
    result.and(lock.release().await)?;
    let reasons: Vec<String> = plan
        .skipped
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
    plan: &Plan,
    limits: Option<Limits>,
) -> Result<(), CliError> {
    let stop = super::stop_signal::listen()?.shared();
    let mut staged = tokio::select! {
        staged = stage(context, plan) => staged,
        _ = stop.clone() => Err(CliError::new("interrupted")),
    }
    .map_err(|error| CliError::new(format!("{error}\nNo node was changed.")))?;
    let total = staged.len();
    let Some(limits) = limits else {
        println!("Nodes that would be upgraded: {total}");
        return Ok(());
    };
    if plan.keeps_plain_text {
        // Before the first node, because the leader encrypts the swarm after the last.
        super::swarm::update_swarm(context, &[], |spec| {
            super::swarm::encryption::choose_plain_text(spec);
            Ok(())
        })
        .await?;
    }
    for node in plan.nodes.iter().chain(&plan.skipped) {
        node.forget_failure().await?;
    }
    for done in 0..total {
        let step = async {
            if stop.peek().is_some() {
                return Err(CliError::new("interrupted"));
            }
            let leader = health::leader_of_all_managers(context).await?;
            // Workers go first, so that a broken program meets no manager.
            staged.sort_by_key(|(node, _)| (node.id == leader, node.is_manager));
            let (node, digest) = staged.remove(0);
            let progress = format!("{}: restarting (node {} of {total})", node.name, done + 1);
            lock.set(&node.id, &progress).await?;
            health::report(&progress);
            let mut restart = health::restart(context, node, &digest, limits).boxed();
            tokio::select! {
                result = &mut restart => return result,
                _ = stop.clone() => health::report("Stopping after this node."),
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
    Plan { files, nodes, .. }: &'a Plan,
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
