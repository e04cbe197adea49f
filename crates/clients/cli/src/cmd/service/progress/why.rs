//! Explains why a service's tasks are not running, in addition to Docker's text. Invoked as `docker`, the program
//! prints only Docker's text.

use std::collections::BTreeSet;

use serde_json::Value;
use skep_objects::TaskRow;
use skep_objects::api::{decode, task::Task};

use crate::cmd::objects::text;
use crate::program;

/// The reason of the last failure, unless the program is invoked as `docker`.
pub(super) fn why(tasks: &[Value]) -> Option<String> {
    match program::name() {
        "docker" => None,
        _ => last_reason(tasks),
    }
}

/// What is wrong with the tasks that run.
pub(super) fn warnings(tasks: &[Value]) -> BTreeSet<&str> {
    let running = tasks
        .iter()
        .filter(|task| text(task, "/Status/State") == "running");
    running
        .map(|task| text(task, "/Status/Err"))
        .filter(|it| !it.is_empty())
        .collect()
}

/// The reason of the last failure, where there is more to say than Docker does.
fn last_reason(tasks: &[Value]) -> Option<String> {
    let failed = tasks
        .iter()
        .filter(|task| !text(task, "/Status/Err").is_empty());
    let rows = failed.filter_map(|task| {
        let task: Task = decode::from_value(task.clone()).ok()?;
        Some(TaskRow::of_api(&task))
    });
    let last = rows.max_by_key(|row| row.at)?;
    (last.why != last.err).then_some(last.why)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_last_failure_is_explained() {
        let task = |minute: u32, err: &str| {
            json!({
                "Status": {"State": "pending", "Err": err, "Timestamp": format!("2026-01-01T00:0{minute}:00Z")},
                "Spec": {"Placement": {"Constraints": ["node.labels.ssd == yes"]}},
            })
        };
        let text = "no suitable node (scheduling constraints not satisfied on 1 node)";
        let tasks = [task(1, "something new"), task(2, text), task(3, "")];
        assert_eq!(
            last_reason(&tasks).as_deref(),
            Some("no node has `node.labels.ssd==yes`")
        );
        assert_eq!(last_reason(&tasks[..1]), None);
    }
}
