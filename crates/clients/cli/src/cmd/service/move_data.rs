//! `service move`.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use skep_client::{escape, filters, url};
use skep_objects::api::{node::Node, service::Service, task::Task};
use skep_objects::jobs::UpdateKind;
use skep_objects::local_data::{MoveRequest, SlotData};
use skep_objects::swarmkit::TaskState;
use tokio::time::{Instant, sleep, timeout};

use crate::cmd::typed::{decode, get};
use crate::context::Context;
use crate::error::{CliError, ErrorCause, cause_of};
use crate::grammar::Matches;

/// The API has no events for moves and tasks.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a request is repeated while the managers are unavailable.
const MANAGER_TIMEOUT: Duration = Duration::from_secs(120);
pub(super) const PROGRESS_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// A program that cannot use its data usually exits within this time.
const MONITOR_PERIOD: Duration = Duration::from_secs(5);

struct Move {
    service_id: String,
    node_id: String,
    slot: Option<u64>,
    /// Tasks that had failed before the move.
    failed_before: Vec<String>,
}

#[derive(Debug, PartialEq, Eq)]
enum Progress {
    Waiting(String),
    Running,
    NeedsNoTask,
    Failed(String),
}

impl Move {
    async fn tasks(&self, context: &Context) -> Result<Vec<Task>, CliError> {
        let filter = filters(&[format!("service={}", self.service_id)])?;
        request(context, &url("/tasks", &[("filters", &filter)]), None).await
    }

    async fn follow(&self, context: &Context) -> Result<(), CliError> {
        let (mut last, mut since) = (None, Instant::now());
        loop {
            let data = data_of(context, &self.service_id).await?;
            let service: Service =
                request(context, &format!("/services/{}", self.service_id), None).await?;
            let progress = self.progress(data, &service, &self.tasks(context).await?);
            let is_new = last.as_ref() != Some(&progress);
            if is_new {
                since = Instant::now();
            }
            match &progress {
                Progress::Failed(why) => return Err(CliError::new(why)),
                Progress::NeedsNoTask => return Ok(()),
                Progress::Running if since.elapsed() >= MONITOR_PERIOD => return Ok(()),
                Progress::Running if is_new => println!("verifying that the task is stable"),
                Progress::Waiting(status) if is_new => println!("{status}"),
                Progress::Waiting(status) if since.elapsed() >= PROGRESS_TIMEOUT => {
                    return Err(CliError::new(format!(
                        "the move makes no progress, and continues in the background: {status}"
                    )));
                }
                Progress::Running | Progress::Waiting(_) => {}
            }
            last = Some(progress);
            sleep(POLL_INTERVAL).await;
        }
    }

    fn progress(&self, mut data: Vec<SlotData>, service: &Service, tasks: &[Task]) -> Progress {
        data.retain(|it| self.slot.is_none_or(|slot| slot == it.slot));
        if let Some(failed) = data.iter().find(|it| it.move_failed) {
            return Progress::Failed(failed.move_status.clone());
        }
        let statuses = data.iter().map(|it| it.move_status.as_str());
        let statuses: BTreeSet<&str> = statuses.filter(|it| !it.is_empty()).collect();
        if !statuses.is_empty() {
            return Progress::Waiting(Vec::from_iter(statuses).join("; "));
        }
        if let Some(other) = data.iter().find(|it| it.node_id != self.node_id) {
            let (source, host) = (&other.source, &other.hostname);
            return Progress::Failed(format!("the move was cancelled: {source} is on {host}"));
        }
        if data.is_empty() {
            return Progress::Failed("the service no longer has local data".to_owned());
        }
        self.task_progress(&data, service, tasks)
    }

    fn task_progress(&self, data: &[SlotData], service: &Service, tasks: &[Task]) -> Progress {
        let replicas = service.spec.mode.replicas().unwrap_or(0);
        let message = service.update_status.as_ref().map_or("", |it| &it.message);
        if replicas == 0 || UpdateKind::parse(message) == UpdateKind::ScheduledJob {
            return Progress::NeedsNoTask;
        }
        let is_moved = |task: &&Task| data.iter().any(|it| task.slot == it.slot);
        let is_there = |task: &Task| task.node_id == self.node_id;
        let mut failed = tasks.iter().filter(is_moved).filter(|it| it.has_failed());
        if let Some(task) = failed.find(|it| is_there(it) && !self.failed_before.contains(&it.id)) {
            let error = &task.status.err;
            return Progress::Failed(format!("the data was moved, but the task failed: {error}"));
        }
        let live = || {
            tasks
                .iter()
                .filter(|it| matches!(it.desired_state.as_str(), "ready" | "running"))
        };
        let runs_there = |task: &Task| is_there(task) && task.state() == Some(TaskState::Running);
        if let Some(task) = live().filter(is_moved).find(|it| !runs_there(it)) {
            let (state, error) = (&task.status.state, &task.status.err);
            let status = format!("waiting for the task: {state} {error}");
            return Progress::Waiting(status.trim_end().to_owned());
        }
        // A slot keeps its data when the service is scaled down.
        let slots: BTreeSet<_> = live().map(|it| it.slot).collect();
        let all_run = data.iter().all(|it| slots.contains(&it.slot));
        if !all_run && (slots.len() as u64) < replicas {
            Progress::Waiting("waiting for the task".to_owned())
        } else if live().any(|it| is_moved(&it)) {
            Progress::Running
        } else {
            Progress::NeedsNoTask
        }
    }
}

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let (shown, host) = (matches.arg(0), matches.arg(1));
    let with_slot = shown
        .rsplit_once('.')
        .and_then(|(name, slot)| Some((name, Some(slot.parse().ok()?))));
    let (name, slot) = with_slot.unwrap_or((shown, None));
    // These fail at once if the daemon is not a manager.
    let service: Service = get(&context.client, &format!("/services/{}", escape(name))).await?;
    let node: Node = get(&context.client, &format!("/nodes/{}", escape(host))).await?;
    let mut wanted = Move {
        service_id: service.id,
        node_id: node.id,
        slot,
        failed_before: Vec::new(),
    };
    let tasks = wanted.tasks(context).await?.into_iter();
    wanted.failed_before = tasks.filter(Task::has_failed).map(|it| it.id).collect();
    let body = MoveRequest {
        node: wanted.node_id.clone(),
        slot,
        no_copy: matches.flag("no-copy"),
    };
    let path = format!("/services/{}/move", wanted.service_id);
    request::<Value>(context, &path, Some(&json!(body)))
        .await
        .map_err(|error| match cause_of(&error) {
            ErrorCause::NoRoute => {
                CliError::new("this manager runs dockerd, which cannot move data")
            }
            _ => error,
        })?;
    if matches.flag("detach") {
        println!("{shown}");
        return Ok(());
    }
    tokio::select! {
        result = wanted.follow(context) => result?,
        _ = tokio::signal::ctrl_c() => {
            return Err(CliError::new("the move continues in the background").with_code(130));
        }
    }
    for data in data_of(context, &wanted.service_id).await? {
        if !data.left_on.is_empty() {
            let (source, hosts) = (data.source, data.left_on.join(", "));
            eprintln!(
                "WARNING: {name}.{} runs without {source} on {hosts}: see `skep swarm doctor`",
                data.slot
            );
        }
    }
    println!("{shown} is on {host}");
    Ok(())
}

pub(super) async fn data_of(context: &Context, id: &str) -> Result<Vec<SlotData>, CliError> {
    request(context, &format!("/services/{id}/data"), None).await
}

/// A GET, or a POST of `body`, that is repeated during an election or a restart of the daemon.
pub(super) async fn request<T: DeserializeOwned>(
    context: &Context,
    path: &str,
    body: Option<&Value>,
) -> Result<T, CliError> {
    let mut last = CliError::new("the manager did not respond");
    let attempts = async {
        loop {
            let answer = match body {
                Some(body) => context.client.post(path, body).await,
                None => context.client.get(path).await,
            };
            match answer {
                Err(error) if matches!(error.status, None | Some(500 | 502..=504)) => last = error,
                answer => return answer,
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    let answer = timeout(MANAGER_TIMEOUT, attempts).await;
    decode(answer.unwrap_or(Err(last))?)
}

#[cfg(test)]
mod tests {
    use super::Progress::{Failed, NeedsNoTask, Running, Waiting};
    use super::*;

    /// Of a move to `b`. A task is its id, slot, node and state.
    fn progress(
        node: &str,
        status: &str,
        replicas: u64,
        tasks: &[(&str, u64, &str, &str)],
    ) -> Progress {
        let wanted = Move {
            service_id: String::new(),
            node_id: "b".to_owned(),
            slot: None,
            failed_before: vec!["old".into()],
        };
        let data = SlotData {
            slot: 1,
            node_id: node.to_owned(),
            move_status: status.to_owned(),
            move_failed: status == "disk full",
            ..SlotData::default()
        };
        let tasks = tasks.iter().map(|(id, slot, node, state)| {
            let desired = if *state == "failed" { "shutdown" } else { "running" };
            json!({"ID": id, "Slot": slot, "NodeID": node, "DesiredState": desired, "Status": {"State": state}})
        });
        let service = json!({"Spec": {"Mode": {"Replicated": {"Replicas": replicas}}}});
        let tasks: Vec<Task> = decode(tasks.collect()).unwrap();
        wanted.progress(vec![data], &decode(service).unwrap(), &tasks)
    }

    #[test]
    fn a_move_succeeds_only_with_its_data_and_its_task_on_the_node() {
        let runs = ("t", 1, "b", "running");
        assert_eq!(progress("a", "copying", 1, &[]), Waiting("copying".into()));
        assert_eq!(
            progress("a", "disk full", 1, &[]),
            Failed("disk full".into())
        );
        assert!(matches!(progress("a", "", 1, &[runs]), Failed(_)));
        let moved = |tasks: &[_]| progress("b", "", 1, tasks);
        assert!(matches!(moved(&[]), Waiting(_)));
        assert!(matches!(moved(&[("t", 1, "a", "running")]), Waiting(_)));
        assert!(matches!(moved(&[("t", 1, "b", "starting")]), Waiting(_)));
        assert!(matches!(
            moved(&[("new", 1, "b", "failed"), runs]),
            Failed(_)
        ));
        assert_eq!(moved(&[("old", 1, "b", "failed"), runs]), Running);
        assert_eq!(moved(&[("t", 2, "a", "running")]), NeedsNoTask);
        assert_eq!(progress("b", "", 0, &[]), NeedsNoTask);
    }
}
