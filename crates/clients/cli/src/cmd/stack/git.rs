//! `stack deploy --git`, and the commands for stacks that are deployed automatically.

use std::time::Duration;

use serde_json::{Value, json};
use skep_client::{escape, url};
use skep_objects::automation::{
    Activity, Automation, GitSource, GitStatus, GitUrl, Outcome, SyncAccepted,
};

use super::deployment::manager_only;
use super::{checked_name, flag_values, release};
use crate::cmd::manager_support::explain_missing_route;
use crate::cmd::objects::text;
use crate::cmd::releases::{in_time, is_unsupported, retry};
use crate::cmd::typed::decode;
use crate::compose::Dialect;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;

/// They have no meaning for a deployment that the leader repeats by itself.
const REFUSED_FLAGS: [&str; 6] = [
    "dry-run",
    "message",
    "queue",
    "resolve-image",
    "sops",
    "with-registry-auth",
];
/// Collects the lines of a build for one request.
const BATCH_DELAY: Duration = Duration::from_millis(50);

pub(super) async fn connect(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let stack = checked_name(matches.arg(0))?;
    let source = json!(source_of(matches)?);
    manager_only(context).await?;
    let path = path_of(stack, "git");
    request_and_follow(
        context,
        matches,
        context.client.json(http::Method::PUT, &path, Some(&source)),
    )
    .await
}

fn source_of(matches: &Matches) -> Result<GitSource, CliError> {
    if let Some(flag) = REFUSED_FLAGS.iter().find(|flag| matches.given(flag)) {
        return Err(CliError::new(format!("--{flag} cannot be used with --git")));
    }
    let is_turned_off = |flag: &str| matches.given(flag) && !matches.flag(flag);
    if is_turned_off("atomic")
        || is_turned_off("build")
        || !matches!(matches.text("files"), "" | "copy")
    {
        return Err(CliError::new(
            "--git always deploys with --build, --atomic and --files copy",
        ));
    }
    GitUrl::parse(matches.text("git")).map_err(CliError::new)?;
    Dialect::from_flag(matches.text("dialect"))?;
    let source = GitSource {
        address: matches.text("git").to_owned(),
        secret: matches.text("git-secret").to_owned(),
        host_key: matches.text("git-host-key").to_owned(),
        compose_files: flag_values(matches, "compose-file"),
        env_files: flag_values(matches, "env-file"),
        profiles: flag_values(matches, "profile"),
        dialect: matches.given_text("dialect").unwrap_or_default().to_owned(),
        prune: matches.flag("prune"),
        notify: matches.flag("notify"),
        timeout_seconds: release::timeout_seconds(matches),
        expires_seconds: release::expires_seconds(matches)?,
    };
    match source
        .compose_files
        .iter()
        .chain(&source.env_files)
        .find(|file| *file == "-" || file.starts_with('/'))
    {
        Some(file) => Err(CliError::new(format!(
            "with --git, files are named relative to the directory in the repository, and {file} is not"
        ))),
        None => Ok(source),
    }
}

pub(super) async fn sync(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let path = path_of(checked_name(matches.arg(0))?, "sync");
    request_and_follow(context, matches, context.client.post_empty(&path)).await
}

/// `stack pause` and `stack resume`.
pub(super) async fn switch(
    context: &Context,
    matches: &Matches,
    route: &str,
) -> Result<(), CliError> {
    post(context, matches, route).await?;
    println!("{}", matches.arg(0));
    Ok(())
}

pub(super) async fn key(context: &Context, matches: &Matches) -> Result<(), CliError> {
    println!(
        "{}",
        text(&post(context, matches, "key").await?, "/PublicKey")
    );
    Ok(())
}

pub(super) async fn webhook(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let rotate = if matches.flag("rotate") { "1" } else { "" };
    let answer = post(
        context,
        matches,
        &url("webhook-secret", &[("rotate", rotate)]),
    )
    .await?;
    println!(
        "Path:    /webhooks/{}\nSecret:  {}",
        escape(matches.arg(0)),
        text(&answer, "/Secret")
    );
    eprintln!(
        "The path is on the dashboard's port of each manager whose daemon has --dashboard, once the dashboard has a user or a key."
    );
    Ok(())
}

pub(super) async fn disconnect(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let stack = checked_name(matches.arg(0))?;
    let answer = context
        .client
        .delete(&path_of(stack, "git"))
        .await
        .map_err(explain)?;
    if answer["Disconnected"] != true {
        return Err(CliError::new(format!("stack {stack} does not follow Git")));
    }
    println!("{stack}");
    Ok(())
}

/// For `stack rm`. Returns whether the stack has followed Git.
pub(super) async fn forget(context: &Context, stack: &str) -> Result<bool, CliError> {
    match context.client.delete(&path_of(stack, "git")).await {
        Err(error) if is_unsupported(&error) => Ok(false),
        answer => Ok(answer?["Disconnected"] == true),
    }
}

/// Empty if the managers are too old to deploy anything by themselves.
pub(super) async fn status(
    context: &Context,
    stack: &str,
    after: Option<u64>,
) -> Result<Automation, CliError> {
    let after = after
        .map(|revision| revision.to_string())
        .unwrap_or_default();
    let path = url(&path_of(stack, "automation"), &[("after", &after)]);
    match retry(|| in_time(context.client.get(&path))).await {
        Err(error) if is_unsupported(&error) => Ok(Automation::default()),
        status => status,
    }
}

async fn post(context: &Context, matches: &Matches, route: &str) -> Result<Value, CliError> {
    let path = path_of(checked_name(matches.arg(0))?, route);
    context.client.post_empty(&path).await.map_err(explain)
}

/// Sends a request that makes the leader deploy the branch, and prints that deployment's log.
async fn request_and_follow(
    context: &Context,
    matches: &Matches,
    request: impl Future<Output = Result<Value, CliError>>,
) -> Result<(), CliError> {
    let stack = matches.arg(0);
    let mut seen = status(context, stack, None)
        .await?
        .git
        .map(|git| git.activity)
        .unwrap_or_default();
    let accepted: SyncAccepted = decode(request.await.map_err(explain)?)?;
    accepted
        .warnings
        .iter()
        .for_each(|warning| context.warn(warning));
    if matches.given("detach") && matches.flag("detach") {
        return Ok(());
    }
    let mut after = None;
    loop {
        let Automation { git, paused, .. } = status(context, stack, after).await?;
        let git =
            git.ok_or_else(|| CliError::new(format!("stack {stack} no longer follows Git")))?;
        if !matches.flag("quiet") {
            new_lines(&seen, &git.activity).for_each(|line| context.report(line));
        }
        if let Some(result) = result_of(stack, &git, paused.is_some(), accepted.sync) {
            context.report(&result.map_err(CliError::new)?);
            return Ok(());
        }
        after = Some(git.activity.revision);
        seen = git.activity;
        tokio::time::sleep(BATCH_DELAY).await;
    }
}

fn new_lines<'a>(seen: &Activity, now: &'a Activity) -> impl Iterator<Item = &'a String> + use<'a> {
    let printed = if seen.log_id == now.log_id {
        seen.dropped_lines + seen.log.len()
    } else {
        0
    };
    now.log
        .iter()
        .skip(printed.saturating_sub(now.dropped_lines))
}

/// The last words for the request with the number `sync`. `None` while it has no result.
fn result_of(
    stack: &str,
    git: &GitStatus,
    is_paused: bool,
    sync: u64,
) -> Option<Result<String, String>> {
    if git.activity.deploying.is_some() {
        return None;
    }
    let Some(attempt) = git.attempt.as_ref().filter(|attempt| attempt.sync >= sync) else {
        if is_paused {
            return Some(Err(format!(
                "stack {stack} was paused before its commit was deployed"
            )));
        }
        let check = git
            .activity
            .check
            .as_ref()
            .filter(|check| check.sync >= sync && !check.error.is_empty())?;
        return Some(Err(format!(
            "{}\nStack {stack} is unchanged. The leader tries again every minute.",
            check.error
        )));
    };
    let commit = attempt.commit.short_id();
    Some(match attempt.outcome {
        Outcome::Releasing => return None,
        Outcome::Deployed => Ok(format!("Commit {commit} is deployed")),
        Outcome::Unchanged => Ok(format!(
            "Commit {commit} changes nothing, so it makes no release"
        )),
        Outcome::Failed | Outcome::Superseded => Err(format!(
            "{}\nCommit {commit} was not deployed. Stack {stack} follows {}: push a fix, or repeat `skep stack deploy --git` with another address or other flags",
            attempt.error, git.source.address
        )),
    })
}

fn path_of(stack: &str, route: &str) -> String {
    format!("/stacks/{}/{route}", escape(stack))
}

fn explain(error: CliError) -> CliError {
    explain_missing_route("stacks that follow Git")(error)
}
