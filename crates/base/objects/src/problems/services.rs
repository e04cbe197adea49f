//! Whether a service has the tasks it should have. After a failure it is not healthy until it has run for a
//! while: otherwise a service that keeps exiting after four seconds would flap between healthy and unhealthy.

use std::collections::{BTreeMap, BTreeSet};

use super::{Level, ServiceFacts, TaskCause};
use crate::LOST_AFTER_LABEL;
use crate::task_row::TaskRow;

/// How long a failure is remembered while all tasks run.
const MEMORY_MS: i64 = 10 * 60_000;
/// How long a task must run after a failure to count as recovered; longer if its predecessors ran longer.
const STEADY_MS: i64 = 30_000;
/// How long a task may take to start before that is reported.
const SLOW_MS: i64 = 30_000;
/// How long after its creation a task that waits for something, such as a volume, needs an operator.
const STUCK_MS: i64 = 2 * 60_000;
/// Fencing is the expected result of a node's outage. This often within [`MEMORY_MS`], it is a failure of the service.
const REPEATED_FENCING: usize = 3;
/// This many tasks in a row that exit with 0 within [`STEADY_MS`] are a failure. Fewer may be restarts by hand.
const REPEATED_EXITS: usize = 3;
/// The reason for such a failure, for which the tasks have no error.
const KEEPS_EXITING: &str = "it keeps exiting with code 0 soon after its start: a server has to stay in the foreground, \
    and one-off work needs a job or the restart condition on-failure";

/// A problem of one service.
#[derive(Debug)]
pub(super) struct ServiceProblem {
    pub level: Level,
    pub id: String,
    pub name: String,
    pub what: What,
    pub why: String,
    /// The recent failures, if they are the reason.
    pub times: usize,
    /// All tasks run again, but not for long yet.
    pub is_recovering: bool,
}

#[derive(Debug)]
pub(super) enum What {
    /// Tasks that run well, and how many should.
    Lacks {
        runs: u64,
        wanted: u64,
    },
    FailedJob,
    StoppedUpdate,
    StoppedRollback,
}

/// `down` has the names of the nodes that are down, by id.
pub(super) fn problem(
    service: &ServiceFacts,
    tasks: &[&TaskRow],
    down: &BTreeMap<&str, &str>,
    now: i64,
) -> Option<ServiceProblem> {
    let found = |level, what, why: &str, times| {
        Some(ServiceProblem {
            level,
            id: service.id.clone(),
            name: service.name.clone(),
            what,
            why: why.to_owned(),
            times,
            is_recovering: false,
        })
    };
    let mut failed = failures(service, tasks, now);
    if service.update.contains("paused") {
        let what = match service.update.starts_with("rollback") {
            true => What::StoppedRollback,
            false => What::StoppedUpdate,
        };
        let newest = tasks.iter().max_by_key(|task| task.created);
        let why = failed
            .first()
            .filter(|task| newest.is_some_and(|it| it.version == task.version))
            .map_or(service.update_message.as_str(), |task| why_failed(task));
        return found(Level::Bad, what, why, 0);
    }
    failed.retain(|task| !is_superseded(task, tasks));
    let wanted_tasks = || tasks.iter().filter(|task| is_wanted(task));
    let has = wanted_tasks().filter(|task| match task.state.as_str() {
        "running" => is_steady(task, &failed, now) && !down.contains_key(&*task.node),
        "complete" => service.is_job,
        _ => false,
    });
    let runs = u64::try_from(has.count()).unwrap_or(u64::MAX);
    let wanted = service
        .replicas
        .unwrap_or_else(|| nodes_with_task(service, tasks));
    if runs >= wanted {
        return None;
    }
    let lacks = What::Lacks { runs, wanted };
    let mut started = wanted_tasks().filter(|task| matches!(&*task.state, "starting" | "running"));
    if let Some((task, node)) = started.find_map(|task| Some((task, down.get(&*task.node)?))) {
        let why = match task.way_out.as_str() {
            "" => format!(
                "a task waits for {node}, which is down: no other node can run it, or {LOST_AFTER_LABEL} is set. \
                 If the server is lost: skep node replace {node} ssh://HOST. \
                 To give up that task: docker node update --availability drain {node}"
            ),
            way_out => {
                format!(
                    "a task waits for {node}, which has its data and is down. If the server is lost: \
                     skep node replace {node} ssh://HOST. {way_out}"
                )
            }
        };
        return found(Level::Bad, lacks, &why, 0);
    }
    if let Some(waiting) = wanted_tasks().find(|task| is_blocked(task, now)) {
        return found(Level::Bad, lacks, &waiting.why, 0);
    }
    if let Some(last) = failed.first() {
        let what = if service.is_job {
            What::FailedJob
        } else {
            lacks
        };
        let running =
            wanted_tasks().filter(|task| matches!(task.state.as_str(), "running" | "complete"));
        let problem = found(Level::Bad, what, why_failed(last), failed.len())?;
        return Some(ServiceProblem {
            is_recovering: running.count() as u64 >= wanted,
            ..problem
        });
    }
    let is_late = |task: &&&TaskRow| task.state != "running" && now - task.at > SLOW_MS;
    let is_changing = matches!(service.update.as_str(), "updating" | "rollback_started");
    let late = wanted_tasks()
        .find(is_late)
        .filter(|_| !service.is_job && !is_changing)?;
    let why = match late.state.as_str() {
        _ if !late.err.is_empty() => &late.err,
        "preparing" => "pulling its image is slow",
        "starting" => "it is slow to start",
        "pending" | "new" => "it is waiting to be scheduled",
        _ => "its node does not start it",
    };
    found(Level::Odd, lacks, why, 0)
}

/// Whether the task waits for something that needs an operator.
fn is_blocked(task: &TaskRow, now: i64) -> bool {
    // Not since its last status: the reason may keep changing.
    let age = now - task.created;
    match task.node.as_str() {
        _ if task.err.is_empty() => false,
        // The task that it replaces has to stop first.
        "" if TaskCause::parse(&task.err) == TaskCause::VolumeInUse => age > SLOW_MS,
        "" => true,
        _ => age > STUCK_MS && matches!(task.state.as_str(), "preparing" | "ready" | "starting"),
    }
}

/// How many tasks a global service should have. A job's task that has failed for good is no longer wanted, but counts.
fn nodes_with_task(service: &ServiceFacts, tasks: &[&TaskRow]) -> u64 {
    let counted = tasks
        .iter()
        .filter(|task| is_wanted(task) || service.is_job && has_failed(task));
    let nodes: BTreeSet<&str> = counted.map(|task| task.node.as_str()).collect();
    nodes.len() as u64
}

/// The tasks that have failed, the last one first.
fn failures<'a>(service: &ServiceFacts, tasks: &[&'a TaskRow], now: i64) -> Vec<&'a TaskRow> {
    let mut failed = tasks.to_vec();
    failed.retain(|task| has_failed(task) && !has_moved(task, tasks));
    let is_fenced = |task: &TaskRow| TaskCause::parse(&task.err) == TaskCause::Fenced;
    let recent = failed.iter().filter(|task| now - task.at < MEMORY_MS);
    if recent.filter(|task| is_fenced(task)).count() < REPEATED_FENCING {
        failed.retain(|task| !is_fenced(task));
    }
    if !service.is_job {
        failed.extend(repeated_exits(tasks, now));
    }
    failed.sort_by_key(|task| std::cmp::Reverse(task.at));
    failed
}

/// The tasks that exit with 0 as quickly as in a crash loop, and are still being replaced.
fn repeated_exits<'a>(tasks: &[&'a TaskRow], now: i64) -> Vec<&'a TaskRow> {
    let wanted = tasks.iter().filter(|task| is_wanted(task));
    let restarting: BTreeSet<_> = wanted.map(|task| place(task)).collect();
    let mut exits: BTreeMap<_, Vec<&TaskRow>> = BTreeMap::new();
    for &task in tasks {
        // A replacement is created before its restart delay, so the tasks of a periodic service do not count as short.
        let is_short = task.state == "complete" && task.at - task.created < STEADY_MS;
        if is_short && now - task.at < MEMORY_MS && restarting.contains(&place(task)) {
            // By version, because each update runs a one-off command again.
            let key = (place(task), task.version.as_str());
            exits.entry(key).or_default().push(task);
        }
    }
    exits.retain(|_, exited| exited.len() >= REPEATED_EXITS);
    exits.into_values().flatten().collect()
}

fn why_failed(task: &TaskRow) -> &str {
    if task.state == "complete" {
        KEEPS_EXITING
    } else {
        &task.why
    }
}

/// Whether a later task in its place has completed, or was stopped on purpose. An update or a drain does not repeat an old failure.
fn is_superseded(failed: &TaskRow, tasks: &[&TaskRow]) -> bool {
    tasks.iter().any(|task| {
        place(task) == place(failed)
            && task.created > failed.created
            && !is_wanted(task)
            && matches!(task.state.as_str(), "running" | "shutdown" | "complete")
    })
}

/// The loss of a host, or a change of its labels, says nothing about a service, unless the task's slot stays empty.
fn has_moved(task: &TaskRow, tasks: &[&TaskRow]) -> bool {
    let is_later = |other: &&TaskRow| other.slot == task.slot && other.created > task.created;
    TaskCause::parse(&task.err) == TaskCause::NodeChanged
        && (task.slot == 0 || tasks.iter().any(is_later))
}

/// Whether the task is meant to be there.
fn is_wanted(task: &TaskRow) -> bool {
    matches!(task.desired.as_str(), "running" | "ready" | "complete")
}

fn has_failed(task: &TaskRow) -> bool {
    matches!(task.state.as_str(), "failed" | "rejected") && task.desired != "remove"
}

/// Tasks replace each other within a slot, or within a node if each node has one.
fn place(task: &TaskRow) -> (u64, &str) {
    let node = if task.slot == 0 { &task.node } else { "" };
    (task.slot, node)
}

/// Whether a running task has run long enough, in a slot or on a node where others have failed.
fn is_steady(task: &TaskRow, failed: &[&TaskRow], now: i64) -> bool {
    let before = failed
        .iter()
        .filter(|other| place(other) == place(task) && now - other.at < MEMORY_MS);
    let Some(shortest) = before.map(|other| other.at - other.created).min() else {
        return true;
    };
    let enough = match shortest < MEMORY_MS / 2 {
        true => (2 * shortest).max(STEADY_MS),
        false => STEADY_MS,
    };
    now - task.at >= enough
}
