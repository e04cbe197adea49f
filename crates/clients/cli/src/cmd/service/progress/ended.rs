//! Recognises a service or job that will not converge, because tasks have ended and are not restarted.

use std::collections::BTreeMap;

use skep_objects::TaskRow;
use skep_objects::api::{encode::parse_time, service::Service, task::Task};

/// `None` while a task is on its way. Otherwise the error of a task that has failed, if one has. A restart creates the
/// next task at once, so a slot whose newest task has ended stays that way.
pub(super) fn outcome(service: &Service, tasks: &[Task]) -> Option<Result<(), String>> {
    let mode = &service.spec.mode;
    let is_job = mode.is_job();
    let current = tasks.iter().filter(|task| task.is_current(service));
    let is_global = mode.global.is_some() || mode.global_job.is_some();
    let mut newest: BTreeMap<(u64, String), TaskRow> = BTreeMap::new();
    for task in current {
        let task = TaskRow::of_api(task);
        let node = if is_global { &task.node } else { "" };
        let key = (task.slot, node.to_owned());
        if task.desired != "remove" && newest.get(&key).is_none_or(|it| it.created < task.created) {
            newest.insert(key, task);
        }
    }
    let has_failed = |task: &TaskRow| matches!(task.state.as_str(), "failed" | "rejected");
    let has_ended = |task: &TaskRow| has_failed(task) || task.state == "complete";
    let is_at_rest = |task: &TaskRow| has_ended(task) || !is_job && task.state == "running";
    let wanted = mode.replicas().unwrap_or(0);
    if !newest.values().all(is_at_rest) || (newest.len() as u64) < wanted {
        return None;
    }
    match newest.values().find(|task| has_failed(task)) {
        Some(failed) => Some(Err(failed.err.clone())),
        None => (!is_job && newest.values().any(has_ended)).then_some(Ok(())),
    }
}

/// The error of a service whose spec had failed before it was sent again, and keeps failing. Such a request replaces no
/// task, so there is no update that could pause.
pub(super) fn repeated_failure(service: &Service, tasks: &[Task]) -> Option<String> {
    if service.update_status.is_some() || service.previous_spec.is_none() {
        return None;
    }
    let updated = parse_time(&service.updated_at)?;
    let failed = tasks.iter().filter(|task| task.has_failed());
    let (before, since): (Vec<&Task>, Vec<&Task>) =
        failed.partition(|task| parse_time(&task.created_at) < Some(updated));
    // One more failure may have been on its way.
    let last = since.get(1).filter(|_| !before.is_empty())?;
    (!last.status.err.is_empty()).then(|| last.status.err.clone())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::cmd::typed::decode;

    /// The tasks are in the order of their creation, each with its slot and state.
    fn outcome_of(mode: &Value, tasks: &[(u64, &str)]) -> Option<Result<(), String>> {
        let task = |(second, (slot, state)): (usize, &(u64, &str))| {
            json!({
                "Slot": slot, "CreatedAt": format!("2026-01-01T00:00:0{second}Z"),
                "Status": {"State": state, "Err": "exit (3)"},
            })
        };
        let tasks: Vec<Task> = decode(tasks.iter().enumerate().map(task).collect()).unwrap();
        outcome(&decode(json!({"Spec": {"Mode": mode}})).unwrap(), &tasks)
    }

    #[test]
    fn only_the_newest_task_of_each_slot_counts() {
        let two = json!({"Replicated": {"Replicas": 2}});
        let failed = Some(Err("exit (3)".to_owned()));
        assert_eq!(outcome_of(&two, &[(1, "running"), (2, "running")]), None);
        assert_eq!(outcome_of(&two, &[(1, "complete")]), None);
        assert_eq!(
            outcome_of(&two, &[(1, "failed"), (2, "failed"), (2, "ready")]),
            None
        );
        assert_eq!(
            outcome_of(&two, &[(1, "running"), (2, "failed"), (2, "complete")]),
            Some(Ok(()))
        );
        assert_eq!(
            outcome_of(&two, &[(1, "running"), (2, "complete"), (2, "failed")]),
            failed
        );
        let job = json!({"ReplicatedJob": {"TotalCompletions": 3}});
        assert_eq!(outcome_of(&job, &[(0, "failed"), (1, "running")]), None);
        assert_eq!(outcome_of(&job, &[(0, "complete")]), None);
        assert_eq!(outcome_of(&job, &[(0, "failed"), (1, "complete")]), failed);
    }
}
