//! Extra replicas, which take over from those of a node. dockerd can only stop a task and then replace it, and cannot tell
//! beforehand whether the replacement will start.
//!
//! A label has the service's own number of replicas meanwhile, so that a later run can restore it.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use skep_objects::ADOPT_REPLICAS_LABEL as LABEL;
use skep_objects::explain::is_unschedulable;

use super::waiting::update_spec;
use crate::error::Result;
use crate::host::Api;
use crate::json::{each, name, text};

#[derive(Debug)]
pub(super) struct ExtraReplicas {
    pub service_id: String,
    pub service_name: String,
    count: usize,
    /// The service's tasks from before.
    old_tasks: BTreeSet<String>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Starting,
    Running,
    /// With the error of one of them.
    Failed(String),
}

impl ExtraReplicas {
    /// Changes nothing yet. `tasks` are those of the swarm.
    pub fn new(service: &Value, count: usize, tasks: &Value) -> Self {
        let own = each(tasks).filter(|task| task["ServiceID"] == service["ID"]);
        Self {
            service_id: text(service, "ID").to_owned(),
            service_name: name(&service["Spec"]).to_owned(),
            count,
            old_tasks: own.map(|task| text(task, "ID").to_owned()).collect(),
        }
    }

    pub fn add(&self, engine: &Api) -> Result<()> {
        update_spec(engine, "services", &self.service_id, |spec| {
            let replicas = spec["Mode"]["Replicated"]["Replicas"].as_u64();
            // The request is repeated if its answer is lost.
            if let Some(replicas) = replicas.filter(|_| spec["Labels"].get(LABEL).is_none()) {
                spec["Labels"][LABEL] = format!("{replicas}+{}", self.count).into();
                spec["Mode"]["Replicated"]["Replicas"] = (replicas + self.count as u64).into();
            }
        })
    }

    /// How far the service's new tasks are. `expected` of them have to run: the extra ones, and later as many replacements.
    fn progress(&self, tasks: &Value, expected: usize) -> Progress {
        let is_new = |task: &&Value| {
            task["ServiceID"] == self.service_id && !self.old_tasks.contains(text(task, "ID"))
        };
        let mut running = 0;
        for status in each(tasks).filter(is_new).map(|task| &task["Status"]) {
            let error = text(status, "Err");
            match text(status, "State") {
                "running" => running += 1,
                "rejected" | "failed" => return Progress::Failed(error.to_owned()),
                "complete" => return Progress::Failed("it has exited".to_owned()),
                "pending" if is_unschedulable(error) => return Progress::Failed(error.to_owned()),
                _ => {}
            }
        }
        if running >= expected {
            Progress::Running
        } else {
            Progress::Starting
        }
    }

    pub fn own_progress(&self, tasks: &Value) -> Progress {
        self.progress(tasks, self.count)
    }

    /// The swarm replaces the node's tasks although the extra ones run. Removing such a task while it starts would lose requests.
    pub fn progress_with_replacements(&self, tasks: &Value) -> Progress {
        self.progress(tasks, 2 * self.count)
    }
}

/// Whether a service still has extra replicas.
pub(super) fn has_extra(service: &Value) -> bool {
    service["Spec"]["Labels"].get(LABEL).is_some()
}

/// Gives a service its own number of replicas again, unless the user has scaled it since.
///
/// dockerd scales down on the fullest node, even if a task elsewhere does not run. But it takes a task without a node first. So
/// `remove_task` deletes those that do not run right before the update, which arrives before their successors have a node.
pub(super) fn remove(
    engine: &Api,
    service_id: &str,
    remove_task: impl Fn(&str) -> Result<()>,
) -> Result<()> {
    let filters = json!({"service": [service_id]}).to_string();
    let tasks = engine
        .find(&skep_client::url("/tasks", &[("filters", &filters)]))?
        .unwrap_or_default();
    update_spec(engine, "services", service_id, |spec| {
        for task in
            each(&tasks).filter(|task| is_live(task) && task["Status"]["State"] != "running")
        {
            // It may be gone already.
            let _ = remove_task(text(task, "ID"));
        }
        let label = spec["Labels"]
            .as_object_mut()
            .and_then(|labels| labels.remove(LABEL));
        let replicas = &mut spec["Mode"]["Replicated"]["Replicas"];
        if let Some((own, extra)) = label.as_ref().and_then(parse_label)
            && *replicas == own + extra
        {
            *replicas = own.into();
        }
    })?;
    // An update without a change, so that `service rollback` does not return to the extra replicas.
    let Some(service) = engine.find(&format!("/services/{service_id}"))? else {
        return Ok(());
    };
    let path = format!(
        "/services/{service_id}/update?version={}",
        service["Version"]["Index"]
    );
    // If it conflicts with another update, that one has the same effect.
    let _ = engine.post(&path, &service["Spec"]);
    Ok(())
}

fn parse_label(label: &Value) -> Option<(u64, u64)> {
    let (own, extra) = label.as_str()?.split_once('+')?;
    Some((
        own.parse::<u32>().ok()?.into(),
        extra.parse::<u32>().ok()?.into(),
    ))
}

fn is_live(task: &Value) -> bool {
    matches!(text(task, "DesiredState"), "ready" | "running")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_tasks_decide() {
        let task = |id: &str, slot: u64, state: &str, error: &str| {
            let desired = if state == "failed" {
                "shutdown"
            } else {
                "running"
            };
            json!({"ID": id, "ServiceID": "web", "Slot": slot, "DesiredState": desired, "Status": {"State": state, "Err": error}})
        };
        let old = [
            task("a", 1, "running", ""),
            task("b", 2, "failed", "long ago"),
        ];
        let extra = ExtraReplicas::new(&json!({"ID": "web"}), 1, &json!(old));
        let nowhere = "no suitable node (max replicas per node limit exceed)";
        for (new, expected) in [
            (task("c", 2, "pending", ""), Progress::Starting),
            (task("c", 2, "running", ""), Progress::Running),
            (
                task("c", 2, "rejected", "No such image"),
                Progress::Failed("No such image".to_owned()),
            ),
            (
                task("c", 2, "pending", nowhere),
                Progress::Failed(nowhere.to_owned()),
            ),
        ] {
            assert_eq!(extra.own_progress(&json!([old[0], old[1], new])), expected);
        }
    }
}
