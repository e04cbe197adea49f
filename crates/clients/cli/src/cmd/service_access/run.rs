//! `service run`: has the manager create a one-off job, attaches to its container, and starts it.

use std::time::{Duration, Instant};

use futures::StreamExt as _;
use http::Method;
use serde_json::{Value, json};
use skep_client::{escape, full, json_lines};

use super::one_off_job::{self, OUTAGE_TIMEOUT};
use super::streams::{self, FAILURE, Streams};
use super::target::tasks_of;
use crate::cmd::container::run::{exit_with, start_container};
use crate::cmd::container::session::console_size;
use crate::cmd::objects::text;
use crate::cmd::{label_warnings, manager_support, stop_signal};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::opts::whole_environment;

/// Docker's API has no events for tasks.
const POLL_PAUSE: Duration = Duration::from_millis(100);
/// A signal to the process group also ends `ssh`, and that may be noticed first.
const SIGNAL_DELAY: Duration = Duration::from_millis(200);
const PROGRESS_DELAY: Duration = Duration::from_secs(2);
const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(10);
/// Includes the pull of the image.
const START_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// For a task's status after the end of its output, and for the election of a leader.
const STATUS_TIMEOUT: Duration = Duration::from_secs(30);

fn failure(text: impl Into<String>) -> CliError {
    CliError::new(text).with_code(FAILURE)
}

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let context = &context.with_client(context.client.of_any_manager());
    let streams = Streams::of(matches)?;
    manager_support::require(context, "one-off tasks").await?;
    let entrypoint = matches.given_text("entrypoint").map(|text| {
        shell_words::split(text).map_err(|why| CliError::bad_flag(text, "--entrypoint", why))
    });
    let body = json!({
        "Cmd": streams::command(matches),
        "Entrypoint": entrypoint.transpose()?,
        "Env": whole_environment(matches.list("env-file"), matches.list("env"))?,
        "User": matches.given_text("user"),
        "WorkingDir": matches.given_text("workdir"),
        "Node": matches.given_text("node"),
        "Tty": streams.tty,
        "ConsoleSize": console_size(),
        "OpenStdin": streams.stdin,
    });
    let grace = one_off_job::grace_seconds(&context.client, streams.tty);
    let (path, headers) = (
        format!("/services/{}/run?grace={grace}", escape(matches.arg(0))),
        [("content-type", "application/json")],
    );
    let mut answer = json_lines(
        context
            .client
            .stream(Method::POST, &path, &headers, Some(full(body.to_string())))
            .await?,
    );
    let job = answer
        .next()
        .await
        .ok_or_else(|| failure("the manager has closed the connection"))??;
    label_warnings::print(context, &job);
    let (job, name) = (text(&job, "/ID"), text(&job, "/Name"));
    tokio::select! {
        result = run_and_remove(context, job, name, streams) => result,
        never = one_off_job::keep(&context.client, job, grace, answer) => match never {},
    }
}

async fn run_and_remove(
    context: &Context,
    job: &str,
    name: &str,
    streams: Streams,
) -> Result<(), CliError> {
    let mut task = None;
    let work = async {
        let task = task.insert(await_container(context, job).await?);
        attach(context, job, name, task, streams).await
    };
    let result = tokio::select! {
        biased;
        code = stop_signal::listen()? => Err(CliError::silent(code)),
        result = work => result,
    };
    // Another signal ends the wait.
    tokio::select! {
        _ = stop_signal::listen()? => one_off_job::report(&format!("WARNING: {name} may still run")).await,
        () = one_off_job::remove(&context.client, job, name, task.as_ref().filter(|_| result.is_err())) => {}
    }
    result
}

async fn attach(
    context: &Context,
    job: &str,
    name: &str,
    task: &Value,
    streams: Streams,
) -> Result<(), CliError> {
    let engine = context.with_client(context.client.of_node(text(task, "/NodeID")));
    let path = format!(
        "/containers/{}",
        text(task, "/Status/ContainerStatus/ContainerID")
    );
    let attach = format!(
        "{path}/attach?stream=1&stdout=1&stderr=1&endFrame=1&stdin={}",
        streams.stdin
    );
    let connection = engine.client.hijack(&attach, None).await?;
    start_container(&engine, &path).await?;
    let copied = streams.copy(&engine, &path, connection, true).await;
    if copied != Ok(true) {
        tokio::time::sleep(SIGNAL_DELAY).await;
    }
    match copied {
        Ok(true) => return exit_with(await_exit(context, job, false).await?),
        Ok(false) if streams.tty => {
            return Err(failure(format!(
                "the connection to {name} was lost: the output may be incomplete"
            )));
        }
        Ok(false) => {}
        Err(error) if error.code == FAILURE && !streams.tty => {
            one_off_job::report(&error.message).await
        }
        Err(error) => return Err(error),
    }
    // A change of the leader must not interrupt a migration.
    one_off_job::report(&format!(
        "The connection to {name} was lost. Waiting for its end; Ctrl-C stops it."
    ))
    .await;
    let code = await_exit(context, job, true).await?;
    Err(failure(format!(
        "the command exited with {code}, but its input or output is incomplete"
    )))
}

async fn await_container(context: &Context, job: &str) -> Result<Value, CliError> {
    let (begun, mut shown) = (Instant::now(), String::new());
    loop {
        let task = tasks_of(context, job).await?.pop().unwrap_or_default();
        let (state, error) = (text(&task, "/Status/State"), text(&task, "/Status/Err"));
        let timeout = match state {
            "ready" | "starting"
                if !text(&task, "/Status/ContainerStatus/ContainerID").is_empty() =>
            {
                return Ok(task);
            }
            "" | "new" | "pending" => PLACEMENT_TIMEOUT,
            "assigned" => STATUS_TIMEOUT,
            "accepted" | "preparing" | "ready" | "starting" => START_TIMEOUT,
            _ => Duration::ZERO,
        };
        if begun.elapsed() >= timeout {
            let advice = if error.contains("scheduling constraints") {
                "\nBesides the service's constraints, it needs the node of its local volumes, and cannot use nodes with dockerd."
            } else {
                ""
            };
            return Err(failure(format!(
                "the task did not start: {}{advice}",
                if error.is_empty() { state } else { error }
            )));
        }
        if begun.elapsed() > PROGRESS_DELAY && shown != state {
            eprintln!("Waiting for the task, which is {state}");
            state.clone_into(&mut shown);
        }
        tokio::time::sleep(POLL_PAUSE).await;
    }
}

/// With `may_run`, it waits as long as the task runs on a node that is up.
async fn await_exit(context: &Context, job: &str, may_run: bool) -> Result<i64, CliError> {
    let mut deadline = Instant::now() + STATUS_TIMEOUT;
    let mut last_answer = Instant::now();
    let timeout = if may_run {
        OUTAGE_TIMEOUT
    } else {
        STATUS_TIMEOUT
    };
    while Instant::now() < deadline {
        let remaining = timeout.saturating_sub(last_answer.elapsed());
        let tasks = tokio::time::timeout(remaining, tasks_of(context, job)).await;
        let Some(tasks) = tasks.ok().filter(|it| it.is_ok() || !remaining.is_zero()) else {
            return Err(failure(format!(
                "no manager has answered for {} s, so the task's result is unknown",
                timeout.as_secs()
            )));
        };
        let task = match tasks {
            Err(error) if error.is_not_found() => {
                return Err(failure("the task was removed, so its result is unknown"));
            }
            Err(error) if error.is_denied() => return Err(error.with_code(FAILURE)),
            Err(_) => {
                if may_run {
                    deadline = Instant::now() + STATUS_TIMEOUT;
                }
                Value::Null
            }
            Ok(mut tasks) => {
                last_answer = Instant::now();
                tasks.pop().unwrap_or_default()
            }
        };
        match (
            text(&task, "/Status/State"),
            task["Status"]["ContainerStatus"]["ExitCode"].as_i64(),
        ) {
            ("complete", _) => return Ok(0),
            ("failed", Some(code @ 1..)) => return Ok(code),
            ("failed" | "rejected" | "shutdown", _) => {
                return Err(failure(format!(
                    "the task was stopped: {}",
                    text(&task, "/Status/Err")
                )));
            }
            ("starting" | "running", _) if may_run => {
                let node = context
                    .client
                    .get(&format!("/nodes/{}", text(&task, "/NodeID")))
                    .await;
                if !node.is_ok_and(|it| it["Status"]["State"] == "down") {
                    deadline = Instant::now() + STATUS_TIMEOUT;
                }
            }
            _ => {}
        }
        tokio::time::sleep(if may_run { PROGRESS_DELAY } else { POLL_PAUSE }).await;
    }
    Err(failure(
        "the connection to the task was lost, and its result is unknown",
    ))
}
