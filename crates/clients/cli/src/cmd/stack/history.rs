//! `stack history` and `stack rollback`.

use serde_json::json;
use skep_client::escape;
use skep_objects::ids::new_id;
use skep_objects::release::{Release, RollbackRequest, State};

use super::deploy::manager_only;
use super::{checked_name, release};
use crate::cmd::releases::Releases;
use crate::cmd::typed::get;
use crate::context::Context;
use crate::error::{CliError, ErrorCause, cause_of};
use crate::grammar::Matches;
use crate::output::{of_unix, table};

pub(super) async fn history(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let (stack, number) = (checked_name(matches.arg(0))?, release_number(matches)?);
    let path = format!("/stacks/{}/releases", escape(stack));
    let mut releases: Vec<Release> = get(&context.client, &path).await.map_err(explain)?;
    let failed = releases.iter().filter(|it| it.state == State::Failed);
    let failed = Vec::from_iter(failed.map(|it| it.number));
    releases.retain(|it| number.is_none_or(|number| it.number == number));
    let Some(newest) = releases.first() else {
        let which = number.map_or("releases".to_owned(), |it| format!("release {it}"));
        return Err(CliError::new(format!("stack {stack} has no {which}")));
    };
    match matches.text("format") {
        "" | "table" => {
            let header = ["RELEASE", "CREATED", "STATE", "DESCRIPTION", "CHANGED"]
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
            if !newest.error.is_empty() {
                println!("\nRelease {}: {}", newest.number, newest.error);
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

fn row(release: &Release, failed: &[u64]) -> Vec<String> {
    let undone = match release.rolled_back_by {
        Some(number) if failed.contains(&number) => ", rollback failed",
        Some(_) => ", rolled back",
        None => "",
    };
    vec![
        release.number.to_string(),
        of_unix(release.created),
        format!(
            "{}{undone}",
            json!(release.state).as_str().unwrap_or_default()
        ),
        release.description.replace(char::is_control, " "),
        release.changed.join(", "),
    ]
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
    match cause_of(&error) == ErrorCause::NoRoute {
        true => CliError::new("this manager does not support releases of stacks: upgrade it first"),
        false => error,
    }
}
