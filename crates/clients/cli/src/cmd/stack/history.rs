//! `stack history` and `stack rollback`.

use serde_json::json;
use skep_client::escape;
use skep_objects::automation::{Attempt, Automation, FollowedImage, GitStatus};
use skep_objects::ids::new_id;
use skep_objects::release::{Release, RollbackRequest, State};

use super::deployment::manager_only;
use super::{checked_name, git, release};
use crate::cmd::manager_support::explain_missing_route;
use crate::cmd::origin;
use crate::cmd::releases::Releases;
use crate::cmd::typed::get;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::output::{local_text, of_unix, table};

pub(super) async fn history(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let (stack, number) = (checked_name(matches.arg(0))?, release_number(matches)?);
    let path = format!("/stacks/{}/releases", escape(stack));
    let mut releases: Vec<Release> = get(&context.client, &path).await.map_err(explain)?;
    let failed = releases.iter().filter(|it| it.state == State::Failed);
    let failed = Vec::from_iter(failed.map(|it| it.number));
    releases.retain(|it| number.is_none_or(|number| it.number == number));
    let mut automation = Vec::new();
    if number.is_none() && matches.text("format") != "json" {
        automation = automation_lines(&git::status(context, stack, None).await?);
    }
    let Some(newest) = releases.first() else {
        if !automation.is_empty() {
            println!(
                "Stack {stack} has no releases.\n\n{}",
                automation.join("\n")
            );
            return Ok(());
        }
        let which = number.map_or("releases".to_owned(), |it| format!("release {it}"));
        return Err(CliError::new(format!("stack {stack} has no {which}")));
    };
    match matches.text("format") {
        "" | "table" => {
            let header = [
                "RELEASE",
                "CREATED",
                "STATE",
                "DESCRIPTION",
                "CHANGED",
                "BY",
                "COMMIT",
                "MESSAGE",
            ]
            .map(str::to_owned)
            .to_vec();
            print!(
                "{}",
                table(&Vec::from_iter(
                    [header]
                        .into_iter()
                        .chain(releases.iter().map(|it| row(it, &failed)))
                ))
            );
            if number.is_some() {
                println!("\n{}", newest.log.join("\n"));
            }
            for warning in &newest.warnings {
                println!("\nRelease {}: {warning}", newest.number);
            }
            if !newest.error.is_empty() {
                println!("\nRelease {}: {}", newest.number, newest.error);
            }
            if !automation.is_empty() {
                println!("\n{}", automation.join("\n"));
            }
        }
        "json" => releases.iter().for_each(|it| println!("{}", json!(it))),
        other => {
            return Err(CliError::bad_flag(
                other,
                "--format",
                "must be table or json",
            ));
        }
    }
    Ok(())
}

/// What the stack follows, and how that is going.
fn automation_lines(automation: &Automation) -> Vec<String> {
    let mut lines = Vec::new();
    let mut add = |title: &str, text: &str| {
        lines.push(format!(
            "{title:<12} {}",
            text.trim_end().replace('\n', "\n             ")
        ))
    };
    if let Some(GitStatus {
        source,
        attempt,
        activity,
    }) = &automation.git
    {
        add("Git:", &source.address);
        if let Some(Attempt {
            commit,
            outcome,
            release,
            error,
            warnings,
            output,
            ..
        }) = attempt
        {
            let outcome = json!(outcome);
            let release = release
                .map(|number| format!(", release {number}"))
                .unwrap_or_default();
            let (id, author, subject) = (commit.short_id(), &commit.author, &commit.subject);
            add(
                "Last commit:",
                &format!(
                    "{id} by {author}, {subject:?}: {}{release}\n{error}",
                    outcome.as_str().unwrap_or_default()
                ),
            );
            warnings.iter().for_each(|warning| add("Warning:", warning));
            if !output.is_empty() {
                add("Output:", &output.join("\n"));
            }
        }
        if let Some(commit) = &activity.deploying {
            add("Deploying:", &format!("{commit:.12}"));
        }
        match &activity.check {
            Some(check) if check.error.is_empty() => add("Last check:", &of_unix(check.time)),
            Some(check) => add(
                "Last check:",
                &format!("{}, failed: {}", of_unix(check.time), check.error),
            ),
            None => add("Last check:", "none since the leader was elected"),
        }
    }
    for FollowedImage {
        service,
        rule,
        state,
    } in &automation.images
    {
        add("Image:", &format!("{service} follows {rule}: {state}"));
    }
    if let Some(reason) = &automation.paused {
        add("Paused:", reason);
    }
    if let Some(time) = automation.expires {
        add("Expires:", &local_time(time));
    }
    lines
}

fn local_time(seconds: i64) -> String {
    let time = time::OffsetDateTime::from_unix_timestamp(seconds).ok();
    let text = time.and_then(|time| {
        time.format(&time::format_description::well_known::Rfc3339)
            .ok()
    });
    local_text(&text.unwrap_or_default())
}

fn row(release: &Release, failed: &[u64]) -> Vec<String> {
    let undone = match release.rolled_back_by {
        Some(number) if failed.contains(&number) => ", rollback failed",
        Some(_) => ", rolled back",
        None => "",
    };
    [
        release.number.to_string(),
        of_unix(release.created),
        format!(
            "{}{undone}",
            json!(release.state).as_str().unwrap_or_default()
        ),
        release.description.clone(),
        release.changed.join(", "),
        release.origin.user.clone(),
        release.origin.commit.clone(),
        release.origin.message.clone(),
    ]
    .map(|cell| cell.replace(char::is_control, " "))
    .to_vec()
}

pub(super) async fn rollback(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let releases = Releases {
        context,
        stack: checked_name(matches.arg(0))?,
        quiet: matches.flag("quiet"),
        detaches: matches.flag("detach"),
    };
    let request = RollbackRequest {
        request_id: new_id(),
        release: release_number(matches)?,
        timeout_seconds: release::timeout_seconds(matches),
        origin: origin::of_caller(None, matches.text("message")),
        notify: matches.flag("notify"),
        keep_secrets: matches.flag("keep-secrets"),
        data: matches.flag("data"),
    };
    manager_only(context).await?;
    let accepted = releases.post("rollback", &request).await.map_err(explain)?;
    release::follow(releases, accepted).await
}

fn release_number(matches: &Matches) -> Result<Option<u64>, CliError> {
    let parse = |text: &String| {
        text.parse()
            .map_err(|_| CliError::new(format!("invalid release number: {text:?}")))
    };
    matches.args().get(1).map(parse).transpose()
}

fn explain(error: CliError) -> CliError {
    explain_missing_route("releases of stacks")(error)
}
