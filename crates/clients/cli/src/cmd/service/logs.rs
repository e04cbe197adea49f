//! `service logs`, whose flags and output `stack logs` shares.

use futures::StreamExt as _;
use serde_json::Value;
use skep_client::{OutputChunk, StreamKind, escape, frames, url};
use skep_lines::Joiner;

use super::log_lines::{LinePrefixes, write, write_line};
use super::log_search::{print_search, search};
use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::output::unix_query;

pub(crate) const LOG_FLAGS: &str = "
--all
--details
-f, --follow
--grep string
--no-resolve
--no-task-ids
--no-trunc
--raw
--since string
-n, --tail string=all
-t, --timestamps
--until string";

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    print_logs(context, matches, matches.arg(0)).await
}

/// Prints the logs of a service or task.
pub(crate) async fn print_logs(
    context: &Context,
    matches: &Matches,
    name: &str,
) -> Result<(), CliError> {
    let (path, object, is_tty) = find_logs(context, name).await?;
    let raw = matches.flag("raw");
    if print_search(context, matches, &[&object]).await? {
        return Ok(());
    }
    if is_tty && !raw {
        // Docker's route sends a terminal's output without frames, so its lines cannot be told from their attributes.
        if crate::program::name() != "docker" && search(context, matches, &[&object]).await? {
            return Ok(());
        }
        return Err(CliError::new("tty service logs only supported with --raw"));
    }
    let since = unix_query("since", matches.text("since")).map_err(CliError::new)?;
    let switch = |on: bool| if on { "1" } else { "" };
    let query = [
        ("details", switch(!raw || matches.flag("details"))),
        ("follow", switch(matches.flag("follow"))),
        ("since", since.as_str()),
        ("stderr", "1"),
        ("stdout", "1"),
        ("tail", matches.text("tail")),
        ("timestamps", switch(matches.flag("timestamps"))),
    ];
    let stream = context
        .client
        .stream(http::Method::GET, &url(&path, &query), &[], None)
        .await?;
    let mut outputs = frames(stream, is_tty);
    let mut prefixes = LinePrefixes::new(context, matches, &[&object]);
    let mut joiner = Joiner::default();
    let mut result = Ok(());
    while let Some(output) = outputs.next().await {
        let OutputChunk { kind, bytes } = match output {
            Ok(output) => output,
            Err(error) => {
                result = Err(error);
                break;
            }
        };
        if raw {
            write(kind, &bytes)?;
            continue;
        }
        let Some((task, prefix, text)) = prefixes.split(&bytes, matches).await else {
            write(kind, &bytes)?;
            continue;
        };
        let writer = (task, kind == StreamKind::Stderr);
        if let Some(((kind, prefix), line)) = joiner.push(writer, (kind, prefix), text) {
            write_line(kind, &prefix, &line)?;
        }
    }
    for ((kind, prefix), line) in joiner.finish() {
        write_line(kind, &prefix, &line)?;
    }
    result
}

/// Returns the path of the logs, the service or task, and whether that has a terminal.
async fn find_logs(context: &Context, name: &str) -> Result<(String, Value, bool), CliError> {
    let escaped = escape(name);
    match context.client.get(&format!("/services/{escaped}")).await {
        Ok(service) => {
            let is_tty =
                service.pointer("/Spec/TaskTemplate/ContainerSpec/TTY") == Some(&Value::Bool(true));
            Ok((
                format!("/services/{}/logs", text(&service, "/ID")),
                service,
                is_tty,
            ))
        }
        Err(error) if error.is_not_found() => {
            match context.client.get(&format!("/tasks/{escaped}")).await {
                Ok(task) => {
                    let is_tty =
                        task.pointer("/Spec/ContainerSpec/TTY") == Some(&Value::Bool(true));
                    Ok((format!("/tasks/{}/logs", text(&task, "/ID")), task, is_tty))
                }
                Err(error) if error.is_not_found() => {
                    Err(CliError::new(format!("no such task or service: {name}")))
                }
                Err(error) => Err(error),
            }
        }
        Err(error) => Err(error),
    }
}
