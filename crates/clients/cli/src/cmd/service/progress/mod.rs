//! Shows the progress of a service, with a line for each task, until all tasks run and are stable.

mod ended;
mod job;
mod lines;
mod running;
mod scheduled;
mod why;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use skep_client::url;
use skep_objects::api::{service::Service, task::Task};
use skep_objects::canary::CANARY_MESSAGE;
use skep_objects::jobs::UpdateKind;

use self::job::JobProgress;
use self::running::ReplicaProgress;
use self::why::why;
use crate::cmd::objects::text;
use crate::cmd::typed::decode;
use crate::context::Context;
use crate::error::CliError;
use crate::json::elements;
use crate::output::{Extent, Messages};
use crate::program;

/// Docker's API has no events for tasks.
const POLL_PAUSE: Duration = Duration::from_millis(100);
const DEFAULT_MONITOR_NANOS: i64 = 5_000_000_000;
/// How long tasks must have ended without successors: an update may be about to replace them.
const END_DELAY: Duration = Duration::from_secs(2);

/// What a rollback means for the command that waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rollback {
    /// It has undone the command's update.
    IsFailure,
    /// The command has asked for it, or it is from before.
    IsNoFailure,
}

/// Waits until a service has converged, or its tasks have ended for good. `shown` is its name for messages.
pub(crate) async fn wait(
    context: &Context,
    id: &str,
    shown: &str,
    quiet: bool,
    rollback: Rollback,
) -> Result<(), CliError> {
    let mut follower = ProgressView {
        lines: match quiet {
            true => Messages::nowhere(),
            false if program::name() == "docker" => Messages::stdout(),
            false => Messages::stdout().without_repeats(),
        },
        mode: None,
        converged: None,
        rolls_back: false,
        end: None,
        why: None,
    };
    let interrupted = tokio::signal::ctrl_c();
    tokio::select! {
        result = follower.follow(context, id, shown, rollback) => return result,
        _ = interrupted => {}
    }
    if follower.converged.is_none() {
        follower.lines.print(&format!(
            "Operation continuing in background.\nUse `{} service ps {shown}` to check progress.\n",
            program::name()
        ));
    }
    Ok(())
}

/// The progress so far.
struct ProgressView {
    lines: Messages,
    mode: Option<ProgressMode>,
    converged: Option<Instant>,
    rolls_back: bool,
    /// The final message.
    end: Option<String>,
    /// The reason of the last failure, for the error that may end the waiting.
    why: Option<String>,
}

/// How the progress of a service is measured.
enum ProgressMode {
    Running(ReplicaProgress),
    Job(JobProgress),
}

impl ProgressView {
    async fn follow(
        &mut self,
        context: &Context,
        id: &str,
        shown: &str,
        rollback: Rollback,
    ) -> Result<(), CliError> {
        let mut ended = None;
        loop {
            let service = self.after_hook(context, id, rollback).await?;
            let message = text(&service, "/UpdateStatus/Message");
            if UpdateKind::parse(message) == UpdateKind::ScheduledJob {
                self.lines.print(&format!("{shown} is {message}\n"));
                return scheduled::await_manual_run(
                    context,
                    &service,
                    rollback == Rollback::IsFailure,
                )
                .await;
            }
            self.show_update_status(&service["UpdateStatus"])?;
            let is_changing = matches!(
                text(&service, "/UpdateStatus/State"),
                "updating" | "rollback_started"
            );
            if let Some(since) = self.converged
                && since.elapsed() >= monitor(&service)
                && !is_changing
            {
                let verdict = self.verdict(&service, rollback);
                if verdict.is_ok() || program::name() == "docker" {
                    self.verify(&format!("Service {shown} converged"));
                }
                if let Some(end) = self.end.take() {
                    self.lines.print(&format!("rollback: {end}\n"));
                }
                if program::name() != "docker" {
                    self.warn(&fetch_tasks(context, id).await?.0);
                }
                return verdict;
            }
            let (tasks, nodes) = fetch_tasks(context, id).await?;
            let is_well = self.update(&service, &tasks, &nodes);
            self.explain(&tasks);
            let decoded: Service = decode(service.clone())?;
            let tasks: Vec<Task> = decode(tasks.into())?;
            let outcome = (!is_well && !is_changing).then(|| ended::outcome(&decoded, &tasks));
            if !is_well
                && rollback == Rollback::IsFailure
                && let Some(error) = ended::repeated_failure(&decoded, &tasks)
            {
                return Err(self.stopped(&format!("service {shown} keeps failing"), &error));
            }
            match outcome.flatten() {
                None => ended = None,
                Some(_) if ended.get_or_insert_with(Instant::now).elapsed() < END_DELAY => {}
                Some(Err(error)) => {
                    let text = format!("a task of service {shown} failed and is not restarted");
                    return Err(self.stopped(&text, &error));
                }
                Some(Ok(())) => {
                    self.verify(&format!("Service {shown} completed"));
                    return self.verdict(&service, rollback);
                }
            }
            if !is_well {
                if self.converged.take().is_some() {
                    self.verify("Detected task failure");
                }
            } else if matches!(self.mode, Some(ProgressMode::Job(_))) {
                self.lines.print("job complete\n");
                return Ok(());
            } else {
                let since = *self.converged.get_or_insert_with(Instant::now);
                if let Some(left) = monitor(&service).checked_sub(since.elapsed()) {
                    // Rounded up.
                    self.verify(&format!(
                        "Waiting {} seconds to verify that tasks are stable...",
                        left.as_secs() + 1
                    ));
                }
            }
            tokio::time::sleep(POLL_PAUSE).await;
        }
    }

    /// Returns the service once it waits for neither a registry nor a pre-deploy hook. The leader has a timeout for both.
    async fn after_hook(
        &mut self,
        context: &Context,
        id: &str,
        rollback: Rollback,
    ) -> Result<Value, CliError> {
        let (mut shown, mut during) = (String::new(), Value::Null);
        loop {
            let service = context.client.get(&format!("/services/{id}")).await?;
            let message = text(&service, "/UpdateStatus/Message");
            let kind = UpdateKind::parse(message);
            if !matches!(kind, UpdateKind::HookRunning | UpdateKind::ImageLookup) {
                if rollback == Rollback::IsFailure && is_cancelled(&during, &service) {
                    let step = match UpdateKind::parse(&shown) {
                        UpdateKind::ImageLookup => "the lookup of its image",
                        _ => "its pre-deploy hook",
                    };
                    return Err(CliError::new(format!(
                        "service update rolled back: it was cancelled during {step}"
                    )));
                }
                return Ok(service);
            }
            if shown != message {
                self.lines.print(&format!("{message}\n"));
                message.clone_into(&mut shown);
            }
            during = service;
            tokio::time::sleep(POLL_PAUSE).await;
        }
    }

    /// Fails if the service is stable only because its update was rolled back.
    fn verdict(&self, service: &Value, rollback: Rollback) -> Result<(), CliError> {
        let status = &service["UpdateStatus"];
        if rollback == Rollback::IsNoFailure || text(status, "/State") != "rollback_completed" {
            return Ok(());
        }
        Err(match program::name() {
            "docker" => CliError::silent(1),
            _ => self.stopped("service update rolled back", text(status, "/Message")),
        })
    }

    /// Handles the state of an update: it ends the waiting or is shown beside the progress.
    fn show_update_status(&mut self, status: &Value) -> Result<(), CliError> {
        let message = text(status, "/Message");
        match text(status, "/State") {
            "updating" => {
                self.rolls_back = false;
                if let Some(canary) = message.strip_prefix(CANARY_MESSAGE) {
                    self.lines.progress("canary", canary, Extent::default());
                }
            }
            "paused" => return Err(self.stopped("service update paused", message)),
            "rollback_started" => {
                if !self.rolls_back && !message.is_empty() {
                    self.lines.progress("rollback", message, Extent::default());
                }
                self.rolls_back = true;
            }
            "rollback_paused" => {
                return Err(self.stopped("service rollback paused", message));
            }
            "rollback_completed" => {
                if self.converged.is_none() {
                    self.end = Some(message.to_owned());
                }
                self.rolls_back = true;
            }
            _ => {}
        }
        Ok(())
    }

    /// The error that ends the waiting, with what is known of its reason.
    fn stopped(&self, what: &str, message: &str) -> CliError {
        let why = self
            .why
            .as_ref()
            .map(|why| format!("\nLast task error: {why}"));
        CliError::new(format!("{what}: {message}{}", why.unwrap_or_default()))
    }

    /// Explains why tasks fail, as long as they do.
    fn explain(&mut self, tasks: &[Value]) {
        let now = why(tasks);
        if self.lines.is_terminal() && now != self.why {
            let line = now.as_ref().map(|why| format!("why: {why}"));
            self.lines.draw_over("why", &line.unwrap_or_default());
        }
        if let Some(why) = now
            .as_ref()
            .filter(|_| !self.lines.is_terminal() && now != self.why)
        {
            self.lines.print(&format!("why: {why}\n"));
        }
        if now.is_some() {
            self.why = now;
        }
    }

    /// Prints in full what is wrong with tasks that run: their lines have room only for its beginning.
    fn warn(&mut self, tasks: &[Value]) {
        for warning in why::warnings(tasks) {
            self.lines.print(&format!("warning: {warning}\n"));
        }
    }

    fn update(&mut self, service: &Value, tasks: &[Value], nodes: &BTreeSet<String>) -> bool {
        let mode = self.mode.get_or_insert_with(|| {
            let mode = &service["Spec"]["Mode"];
            match JobProgress::of(service) {
                Some(job) => ProgressMode::Job(job),
                None => ProgressMode::Running(ReplicaProgress::new(mode.get("Global").is_some())),
            }
        });
        let lines = &mut self.lines;
        match mode {
            ProgressMode::Running(mode) => {
                mode.update(service, tasks, nodes, self.rolls_back, lines)
            }
            ProgressMode::Job(mode) => mode.update(tasks, nodes, lines),
        }
    }

    fn verify(&mut self, text: &str) {
        self.lines.progress("verify", text, Extent::default());
    }
}

/// Whether a service is back at the spec from before its hook, although that has not failed.
fn is_cancelled(during: &Value, after: &Value) -> bool {
    let has = |spec: &str| {
        ["TaskTemplate", "Labels"]
            .iter()
            .all(|it| after["Spec"][it] == during[spec][it])
    };
    let kind = UpdateKind::parse(text(after, "/UpdateStatus/Message"));
    let has_failed = matches!(kind, UpdateKind::HookFailed | UpdateKind::UnresolvedImage);
    has("PreviousSpec") && !has("Spec") && !has_failed
}

/// Returns the tasks of the service's current spec, and the nodes that are up.
async fn fetch_tasks(
    context: &Context,
    id: &str,
) -> Result<(Vec<Value>, BTreeSet<String>), CliError> {
    let filter = json!({"service": {id: true}, "_up-to-date": {"true": true}}).to_string();
    let path = url("/tasks", &[("filters", &filter)]);
    let tasks = context.client.get(&path).await?;
    let nodes = context.client.get("/nodes").await?;
    let up = elements(&nodes)
        .filter(|node| text(node, "/Status/State") != "down")
        .map(|node| text(node, "/ID").to_owned());
    Ok((tasks.as_array().cloned().unwrap_or_default(), up.collect()))
}

/// How long tasks must run without a change.
fn monitor(service: &Value) -> Duration {
    let nanos = service["Spec"]["UpdateConfig"]["Monitor"].as_i64();
    let nanos = nanos
        .filter(|nanos| *nanos != 0)
        .unwrap_or(DEFAULT_MONITOR_NANOS);
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(0))
}

fn count(value: &Value, default: usize) -> usize {
    value
        .as_u64()
        .and_then(|count| usize::try_from(count).ok())
        .unwrap_or(default)
}

#[cfg(test)]
mod tests;
