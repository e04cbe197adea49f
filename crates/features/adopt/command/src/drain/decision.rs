//! Decides which tasks can leave a node, and which services lack tasks. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::json::each;

/// The tasks of a node that can move to other nodes during its migration.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Leaving {
    /// Tasks whose services run elsewhere too, and that have no data on this host.
    pub tasks: Vec<String>,
    /// Whether other tasks stay. A service's only task may need something on its host, such as a volume, so it is
    /// stopped during the migration instead.
    pub some_stay: bool,
}

impl Leaving {
    pub fn new(node_id: &str, tasks: &Value) -> Self {
        let running = |task: &&Value| {
            task["Status"]["State"] == "running" && task["DesiredState"] == "running"
        };
        let is_here = |task: &&Value| task["NodeID"] == node_id;
        let elsewhere = each(tasks).filter(running).filter(|task| !is_here(task));
        let elsewhere: BTreeSet<&str> = elsewhere
            .filter_map(|it| it["ServiceID"].as_str())
            .collect();
        let mut leaving = Self::default();
        for task in each(tasks).filter(running).filter(is_here) {
            let service = task["ServiceID"].as_str().unwrap_or_default();
            match elsewhere.contains(service) && !serves_its_host(task) && !has_local_data(task) {
                true => leaving.tasks.extend(task["ID"].as_str().map(str::to_owned)),
                false => leaving.some_stay = true,
            }
        }
        leaving
    }
}

pub(super) fn is_global(task: &Value) -> bool {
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
pub(super) fn has_local_data(task: &Value) -> bool {
    let mut mounts = each(&task["Spec"]["ContainerSpec"]["Mounts"]);
    mounts.any(|it| it["Type"] == "volume" || it["Type"] == "bind")
}

/// Whether a task has local data, and its replacement could start on another node.
pub(super) fn could_lose_data(task: &Value) -> bool {
    let constraints = each(&task["Spec"]["Placement"]["Constraints"]).filter_map(Value::as_str);
    let mut keys = constraints.filter_map(|it| Some(it.split_once("==")?.0.trim()));
    has_local_data(task)
        && !is_global(task)
        && !keys.any(|it| matches!(it, "node.id" | "node.hostname"))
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

    #[track_caller]
    fn check(tasks: &[(&str, &str)], leave: &[&str], some_stay: bool) {
        let task = |(service, node): &(&str, &str)| json!({"ID": format!("{service}.{node}"), "ServiceID": service, "NodeID": node, "DesiredState": "running", "Status": {"State": "running"}});
        let tasks: Vec<Value> = tasks.iter().map(task).collect();
        let leaving = Leaving::new("here", &Value::Array(tasks));
        assert_eq!(
            (leaving.tasks, leaving.some_stay),
            (leave.iter().map(|id| (*id).to_owned()).collect(), some_stay)
        );
    }

    #[test]
    fn tasks_leave_whose_services_run_elsewhere_too() {
        check(&[], &[], false);
        check(&[("web", "there")], &[], false);
        check(&[("web", "here"), ("web", "there")], &["web.here"], false);
        check(
            &[("web", "here"), ("web", "there"), ("db", "here")],
            &["web.here"],
            true,
        );
        check(&[("web", "here"), ("web", "here")], &[], true);
    }

    #[test]
    fn a_replica_with_local_data_stays() {
        for (kind, stays) in [("volume", true), ("bind", true), ("tmpfs", false)] {
            let spec = json!({"ContainerSpec": {"Mounts": [{"Type": kind}]}});
            let task = |node| json!({"ID": node, "ServiceID": "store", "NodeID": node, "Spec": spec, "DesiredState": "running", "Status": {"State": "running"}});
            let leaving = Leaving::new("here", &json!([task("here"), task("there")]));
            assert_eq!(
                (leaving.tasks.is_empty(), leaving.some_stay),
                (stays, stays)
            );
        }
    }

    #[test]
    fn a_global_task_with_a_port_of_its_host_stays() {
        for (slot, stays) in [(0, true), (1, false)] {
            let status =
                json!({"State": "running", "PortStatus": {"Ports": [{"PublishedPort": 80}]}});
            let task = |node| json!({"Slot": slot, "ServiceID": "proxy", "NodeID": node, "DesiredState": "running", "Status": status});
            assert_eq!(
                Leaving::new("here", &json!([task("here"), task("there")])).some_stay,
                stays
            );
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
