//! Decides which tasks can leave a node, and which services lack tasks. Pure.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::json::{each, text};

/// The tasks of a node that can leave it before its migration. They have no data on the host.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Leaving {
    /// By service. They leave if their replacements start on other nodes.
    pub replicas: BTreeMap<String, Vec<String>>,
    /// Tasks of global services that also run elsewhere. They are stopped early, so that they get no more requests.
    pub global: Vec<String>,
    /// Whether other tasks stay. A service's only task may need something on its host, so it is stopped during the migration.
    pub some_stay: bool,
}

impl Leaving {
    pub fn new(node_id: &str, tasks: &Value, services: &Value, nodes: &Value) -> Self {
        let has_other_node = each(nodes).any(|node| {
            node["ID"] != node_id
                && node["Status"]["State"] == "ready"
                && node["Spec"]["Availability"] == "active"
        });
        let mut running: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
        for task in each(tasks).filter(|task| task["Status"]["State"] == "running") {
            running
                .entry(text(task, "ServiceID"))
                .or_default()
                .push(task);
        }
        let mut leaving = Self::default();
        for service in each(services) {
            let all = running.remove(text(service, "ID")).unwrap_or_default();
            let (here, elsewhere): (Vec<&Value>, Vec<&Value>) =
                all.iter().partition(|task| task["NodeID"] == node_id);
            let Some(first) = here.first() else {
                continue;
            };
            let ids = here.iter().map(|task| text(task, "ID").to_owned());
            let mode = &service["Spec"]["Mode"];
            // Replicas accumulate on the hosts that are migrated last, because dockerd brings none back.
            let has_accumulated = here.len() > 1 && !is_pinned(first);
            let is_free = !here
                .iter()
                .any(|task| has_local_data(task) || serves_its_host(task));
            if is_free && mode["Global"].is_object() && !elsewhere.is_empty() {
                leaving.global.extend(ids);
            } else if is_free
                && has_other_node
                && can_be_scaled(service)
                && (has_accumulated || !elsewhere.is_empty())
            {
                leaving
                    .replicas
                    .insert(text(service, "ID").to_owned(), ids.collect());
            } else {
                leaving.some_stay = true;
            }
        }
        leaving
    }

    pub fn tasks(&self) -> Vec<String> {
        self.replicas
            .values()
            .flatten()
            .chain(&self.global)
            .cloned()
            .collect()
    }
}

/// Scaling would continue a paused update, and gives replicas other slots.
fn can_be_scaled(service: &Value) -> bool {
    let spec = &service["Spec"];
    spec["Mode"]["Replicated"].is_object()
        && matches!(
            text(&service["UpdateStatus"], "State"),
            "" | "completed" | "rollback_completed"
        )
        && !spec["TaskTemplate"].to_string().contains(".Task.Slot")
}

pub(crate) fn is_global(task: &Value) -> bool {
    task["Slot"].as_u64().unwrap_or_default() == 0
}

/// A global task that clients reach at its host's own ports. Stopping it early would only make them wait longer.
fn serves_its_host(task: &Value) -> bool {
    let mut networks = each(&task["NetworksAttachments"]);
    let has_port = each(&task["Status"]["PortStatus"]["Ports"])
        .next()
        .is_some();
    is_global(task) && (has_port || networks.any(|it| it["Network"]["Spec"]["Name"] == "host"))
}

/// Whether a task may have written to a volume or a folder that another node would not have.
pub(crate) fn has_local_data(task: &Value) -> bool {
    let mut mounts = each(&task["Spec"]["ContainerSpec"]["Mounts"]);
    mounts.any(|it| it["Type"] == "volume" || it["Type"] == "bind")
}

/// Whether a task has local data, and its replacement could start on another node.
pub(super) fn could_lose_data(task: &Value) -> bool {
    has_local_data(task) && !is_global(task) && !is_pinned(task)
}

/// Whether a constraint names the task's node.
fn is_pinned(task: &Value) -> bool {
    let constraints = each(&task["Spec"]["Placement"]["Constraints"]).filter_map(Value::as_str);
    let mut keys = constraints.filter_map(|constraint| Some(constraint.split_once("==")?.0.trim()));
    keys.any(|key| matches!(key, "node.id" | "node.hostname"))
}

/// Services with fewer running tasks than desired, with both numbers: `2/3`.
pub(super) fn short(services: &Value) -> BTreeMap<String, String> {
    short_but_for(services, &Value::Null)
}

/// The same, ignoring tasks that no node can take: they wait for the node that is being migrated.
pub(super) fn short_but_for(services: &Value, tasks: &Value) -> BTreeMap<String, String> {
    let short = each(services).filter_map(|service| {
        let waits = |task: &&Value| {
            let why = task["Status"]["Err"].as_str().unwrap_or_default();
            task["ServiceID"] == service["ID"]
                && task["Status"]["State"] == "pending"
                && skep_objects::explain::is_unschedulable(why)
        };
        let waiting = each(tasks).filter(waits).count() as u64;
        let count = |name: &str| service["ServiceStatus"][name].as_u64().unwrap_or_default();
        let (running, wanted) = (count("RunningTasks"), count("DesiredTasks"));
        let name = service["Spec"]["Name"].as_str().unwrap_or_default();
        (running + waiting < wanted).then(|| (name.to_owned(), format!("{running}/{wanted}")))
    });
    short.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// How many tasks of a service leave the node `here`. `edit` changes the service and each of its tasks.
    fn leaving(nodes: &[&str], other_node: &str, edit: impl Fn(&mut Value, &mut Value)) -> usize {
        let mut service = json!({"ID": "web", "Spec": {"Mode": {"Replicated": {}}}});
        let mut tasks = Vec::new();
        for (slot, node) in (1..).zip(nodes) {
            let mut task = json!({"ID": slot.to_string(), "ServiceID": "web", "Slot": slot, "NodeID": node, "Status": {"State": "running"}});
            edit(&mut service, &mut task);
            tasks.push(task);
        }
        let other = json!([{"ID": "there", "Spec": {"Availability": other_node}, "Status": {"State": "ready"}}]);
        let leaving = Leaving::new("here", &json!(tasks), &json!([service]), &other);
        assert_eq!(
            leaving.some_stay,
            leaving.tasks().is_empty() && nodes.contains(&"here")
        );
        leaving.tasks().len()
    }

    #[test]
    fn replicas_leave_unless_one_is_alone_or_no_node_takes_them() {
        for (nodes, other_node, expected) in [
            (&["there"][..], "active", 0),
            (&["here"], "active", 0),
            (&["here", "there"], "active", 1),
            (&["here", "there"], "pause", 0),
            (&["here", "here"], "active", 2),
        ] {
            assert_eq!(
                leaving(nodes, other_node, |_, _| {}),
                expected,
                "{nodes:?} {other_node}"
            );
        }
        let constrained = |_: &mut Value, task: &mut Value| {
            task["Spec"]["Placement"]["Constraints"] = json!(["node.hostname==here"])
        };
        assert_eq!(leaving(&["here", "here"], "active", constrained), 0);
    }

    #[test]
    fn a_replica_stays_with_its_mounts_and_during_a_paused_update() {
        for (kind, expected) in [("volume", 0), ("bind", 0), ("tmpfs", 1)] {
            let mounted = |_: &mut Value, task: &mut Value| {
                task["Spec"]["ContainerSpec"]["Mounts"] = json!([{"Type": kind}])
            };
            assert_eq!(leaving(&["here", "there"], "active", mounted), expected);
        }
        let paused =
            |service: &mut Value, _: &mut Value| service["UpdateStatus"]["State"] = "paused".into();
        assert_eq!(leaving(&["here", "there"], "active", paused), 0);
    }

    #[test]
    fn a_global_task_with_a_port_of_its_host_stays() {
        for (ports, expected) in [(json!([{"PublishedPort": 80}]), 0), (json!([]), 1)] {
            let global = |service: &mut Value, task: &mut Value| {
                service["Spec"]["Mode"] = json!({"Global": {}});
                task["Slot"] = 0.into();
                task["Status"]["PortStatus"]["Ports"] = ports.clone();
            };
            assert_eq!(leaving(&["here", "there"], "active", global), expected);
        }
    }

    #[test]
    fn services_that_lack_tasks_are_named() {
        let service = |name: &str, running: u64| json!({"ID": name, "Spec": {"Name": name}, "ServiceStatus": {"RunningTasks": running, "DesiredTasks": 3}});
        let services = json!([service("a", 3), service("b", 2), service("c", 4)]);
        let expect = BTreeMap::from([("b".to_owned(), "2/3".to_owned())]);
        assert_eq!(short(&services), expect);
        let task =
            |why: &str| json!([{"ServiceID": "b", "Status": {"State": "pending", "Err": why}}]);
        assert_eq!(short_but_for(&services, &task("")), expect);
        let nowhere = task("no suitable node (1 node not available for new tasks)");
        assert_eq!(short_but_for(&services, &nowhere), BTreeMap::new());
    }
}
