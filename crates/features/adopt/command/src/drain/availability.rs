//! Pauses and drains nodes for a migration, and activates them again. A label marks them, so that a later run can do that.

use std::time::Duration;

use serde_json::Value;
use skep_objects::ADOPT_DRAINED_LABEL as LABEL;

use super::decision::{could_lose_data, has_local_data};
use super::waiting::{update_spec, wait_for, wait_within};
use crate::error::{AdoptError, Result};
use crate::host::Api;
use crate::json::{each, text};

/// How long the scheduler gets for the tasks that have waited for a node. Others may fit on no node.
const ASSIGNMENT_TIMEOUT: Duration = Duration::from_secs(15);

/// Pauses or drains a node, unless the user has. `waits_for` is the node that is migrated, if that is another one.
pub(super) fn restrict(engine: &Api, id: &str, availability: &str, waits_for: &str) -> Result<()> {
    update(engine, id, |spec| {
        let is_marked = spec["Labels"].get(LABEL).is_some();
        if spec["Availability"] == "active" || is_marked && availability == "drain" {
            spec["Availability"] = availability.into();
            spec["Labels"][LABEL] = waits_for.into();
        }
    })
}

/// Turns the migration's drain of the leader's node into a pause. A dockerd that is elected shuts down the completed tasks of global
/// jobs on a drained node, and then runs them again.
pub(super) fn pause_if_leader(engine: &Api, id: &str) -> Result<()> {
    if engine.get(&format!("/nodes/{id}"))?["ManagerStatus"]["Leader"] != true {
        return Ok(());
    }
    update(engine, id, |spec| {
        if spec["Labels"].get(LABEL).is_some() {
            spec["Availability"] = "pause".into();
        }
    })
}

/// Activates a node after its migration, and once it has its tasks, the nodes that were paused for it.
pub(crate) fn activate(engine: &Api, id: &str) -> Result<()> {
    update(engine, id, unmark)?;
    let mut paused = Vec::new();
    wait_for("the node to be ready", || {
        let nodes = engine.get("/nodes")?;
        paused = each(&nodes)
            .filter(|it| it["Spec"]["Labels"][LABEL] == id)
            .map(|it| text(it, "ID").to_owned())
            .collect();
        let is_ready = each(&nodes).any(|it| it["ID"] == id && it["Status"]["State"] == "ready");
        Ok((!is_ready && !paused.is_empty()).then(|| "the other nodes stay paused".to_owned()))
    })?;
    if !paused.is_empty() {
        await_assignments(engine, id)?;
    }
    paused
        .iter()
        .try_for_each(|other| update(engine, other, unmark))
}

/// Fails if a task could start away from its data once the paused nodes are active.
fn await_assignments(engine: &Api, id: &str) -> Result<()> {
    let assigned = wait_within(ASSIGNMENT_TIMEOUT, "its tasks", || {
        let tasks = engine.get("/tasks")?;
        let was_here = |task: &Value| {
            each(&tasks).any(|it| it["NodeID"] == id && it["ServiceID"] == task["ServiceID"])
        };
        Ok(each(&tasks)
            .any(|it| is_unassigned(it) && (has_local_data(it) || was_here(it)))
            .then(String::new))
    });
    let is_paused =
        |it: &Value| it["Spec"]["Labels"][LABEL] == id && it["Spec"]["Availability"] != "active";
    if assigned.is_ok() || !each(&engine.get("/nodes")?).any(is_paused) {
        return Ok(());
    }
    let tasks = engine.get("/tasks")?;
    let Some(task) = unassigned_with_data_on(&tasks, id) else {
        return Ok(());
    };
    let service = engine.get(&format!("/services/{}", text(task, "ServiceID")))?;
    let node = engine.get(&format!("/nodes/{id}"))?;
    Err(AdoptError::Refused(format!(
        "the other nodes stay paused, because a task of {} may have its data on {} and is not assigned to it: {}",
        text(&service["Spec"], "Name"),
        text(&node["Description"], "Hostname"),
        text(&task["Status"], "Err")
    )))
}

/// Not a task that skep's leader holds back for its data, which does not depend on the paused nodes.
fn is_unassigned(task: &Value) -> bool {
    let error = text(&task["Status"], "Err");
    let waits_for_node = error.is_empty() || skep_objects::explain::is_unschedulable(error);
    waits_for_node
        && text(task, "NodeID").is_empty()
        && matches!(text(task, "DesiredState"), "ready" | "running")
}

/// A slot without history may have run anywhere, because the swarm can be set to keep none.
fn unassigned_with_data_on<'v>(tasks: &'v Value, node: &str) -> Option<&'v Value> {
    each(tasks)
        .filter(|it| is_unassigned(it) && could_lose_data(it))
        .find(|task| {
            let slot = each(tasks)
                .filter(|it| it["ServiceID"] == task["ServiceID"] && it["Slot"] == task["Slot"]);
            let placed = slot.filter(|it| !text(it, "NodeID").is_empty());
            placed
                .max_by_key(|it| text(it, "CreatedAt"))
                .is_none_or(|last| last["NodeID"] == node)
        })
}

fn unmark(spec: &mut Value) {
    let labels = spec.get_mut("Labels").and_then(Value::as_object_mut);
    if labels.and_then(|it| it.remove(LABEL)).is_some() {
        spec["Availability"] = "active".into();
    }
}

fn update(engine: &Api, id: &str, edit: impl Fn(&mut Value)) -> Result<()> {
    update_spec(engine, "nodes", id, edit)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_task_that_may_have_left_data_on_the_node_keeps_the_others_paused() {
        for (history, mount, is_found) in [
            (&["b", "a"][..], "volume", true),
            (&[], "bind", true),
            (&["a", "b"], "volume", false),
            (&["a"], "tmpfs", false),
        ] {
            let task = |(age, node): (usize, &&str)| {
                json!({
                    "ServiceID": "db", "Slot": 1, "NodeID": node, "CreatedAt": age.to_string(), "DesiredState": "running",
                    "Spec": {"ContainerSpec": {"Mounts": [{"Type": mount}]}},
                })
            };
            let tasks: Value = history.iter().chain(&[""]).enumerate().map(task).collect();
            assert_eq!(
                unassigned_with_data_on(&tasks, "a").is_some(),
                is_found,
                "{history:?} {mount}"
            );
        }
    }
}
