//! `service logs` and `stack logs` with the logs that nodes keep, and `service purge-logs`.

use futures::StreamExt as _;
use serde_json::{Value, json};
use skep_client::{StreamKind, escape, json_lines, url};
use skep_objects::kept_logs::{LogEntry, LogLine};

use super::log_lines::{LinePrefixes, write, write_line};
use crate::cmd::manager_support::explain_missing_route;
use crate::cmd::objects::text;
use crate::cmd::typed::decode;
use crate::context::Context;
use crate::error::{CliError, ErrorCause, cause_of};
use crate::grammar::Matches;
use crate::output::{local_text, unix_query};

/// Prints the lines of these services, or of one task, if a flag asks for kept logs. Returns false if none does, or if the
/// manager keeps no logs and `--since` alone can be answered without.
pub(crate) async fn print_search(
    context: &Context,
    matches: &Matches,
    objects: &[&Value],
) -> Result<bool, CliError> {
    if !needs_search(matches) && matches.text("since").is_empty() {
        return Ok(false);
    }
    search(context, matches, objects).await
}

fn needs_search(matches: &Matches) -> bool {
    matches.flag("all") || !matches.text("grep").is_empty() || !matches.text("until").is_empty()
}

/// Like [`print_search`], also if no flag asks for it.
pub(super) async fn search(
    context: &Context,
    matches: &Matches,
    objects: &[&Value],
) -> Result<bool, CliError> {
    let needs_search = needs_search(matches);
    let since = unix_query("since", matches.text("since")).map_err(CliError::new)?;
    let until = unix_query("until", matches.text("until")).map_err(CliError::new)?;
    let mut query = vec![
        ("follow", if matches.flag("follow") { "1" } else { "" }),
        ("grep", matches.text("grep")),
        ("since", &since),
        ("stderr", "1"),
        ("stdout", "1"),
        ("tail", matches.text("tail")),
        ("until", &until),
    ];
    for object in objects {
        match object["ServiceID"].as_str() {
            Some(service) => query.extend([("service", service), ("task", text(object, "/ID"))]),
            None => query.push(("service", text(object, "/ID"))),
        }
    }
    let answer = match context
        .client
        .stream(http::Method::GET, &url("/logs", &query), &[], None)
        .await
    {
        Err(error) if !needs_search && cause_of(&error) == ErrorCause::NoRoute => return Ok(false),
        answer => answer.map_err(explain_missing_route("--all, --grep and --until"))?,
    };
    let mut entries = json_lines(answer);
    let mut prefixes = LinePrefixes::new(context, matches, objects);
    let mut notes = Vec::new();
    while let Some(entry) = entries.next().await {
        match decode(entry?)? {
            LogEntry::Begin { oldest, unreached } => {
                for node in unreached {
                    eprintln!(
                        "WARNING: the logs that {} keeps are missing: {}",
                        node.hostname, node.error
                    );
                }
                // It matters only if the period begins before it.
                let asked = since.parse::<f64>().unwrap_or_default();
                let oldest = oldest.filter(|oldest| {
                    oldest
                        .0
                        .duration_since(std::time::UNIX_EPOCH)
                        .is_ok_and(|age| age.as_secs_f64() > asked)
                });
                if let Some(oldest) =
                    oldest.filter(|_| needs_search || crate::program::name() != "docker")
                {
                    let whole_seconds = format!("{:.19}Z", oldest.to_string());
                    notes.push(format!(
                        "The oldest line that the nodes have is from {}.",
                        local_text(&whole_seconds)
                    ));
                }
            }
            LogEntry::Line(line) => print_line(&mut prefixes, matches, line).await?,
            LogEntry::End { error, resume_at } => {
                notes.iter().for_each(|note| eprintln!("{note}"));
                let limit = resume_at.map(|time| {
                    format!("the search has reached its limit. To continue, add: --since {time}")
                });
                let problems = Vec::from_iter(
                    Some(error)
                        .filter(|error| !error.is_empty())
                        .into_iter()
                        .chain(limit),
                );
                return if problems.is_empty() {
                    Ok(true)
                } else {
                    Err(CliError::new(problems.join("\n")))
                };
            }
        }
    }
    Err(CliError::new("the manager's answer is cut off"))
}

async fn print_line(
    prefixes: &mut LinePrefixes<'_>,
    matches: &Matches,
    line: LogLine,
) -> Result<(), CliError> {
    let mut shown = String::new();
    if matches.flag("timestamps") {
        shown = format!("{} ", line.time);
    }
    let mut attributes = line.attrs;
    if matches.flag("raw") {
        let ids = [line.node, line.service, line.task];
        attributes.extend(
            super::log_lines::ATTRIBUTES
                .map(str::to_owned)
                .into_iter()
                .zip(ids),
        );
    } else {
        let task = json!({"ServiceID": line.service, "Slot": line.slot, "NodeID": line.node});
        prefixes.name_task(&line.task, &task).await;
        shown.push_str(&prefixes.prefix(&line.task, &line.node).await);
    }
    if matches.flag("details") && !attributes.is_empty() {
        let pairs = attributes
            .iter()
            .map(|(key, value)| format!("{}={}", escape(key), escape(value)));
        shown.push_str(&format!("{} ", Vec::from_iter(pairs).join(",")));
    }
    let kind = if line.is_stderr {
        StreamKind::Stderr
    } else {
        StreamKind::Stdout
    };
    if matches.flag("raw") {
        write(kind, format!("{shown}{}", line.text).as_bytes())
    } else {
        write_line(kind, &shown, line.text.as_bytes())
    }
}

pub(super) async fn purge(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let name = matches.arg(0);
    let purged = context
        .client
        .delete(&format!("/services/{}/logs", escape(name)))
        .await;
    let purged = purged.map_err(explain_missing_route("kept logs"))?;
    for node in purged["Unreached"].as_array().into_iter().flatten() {
        eprintln!(
            "WARNING: {} was not reached, and purges them when it is back",
            text(node, "")
        );
    }
    println!(
        "Purged the kept logs of {name}. The tasks in `skep service ps {name}` have their own until they are removed."
    );
    Ok(())
}
