//! What a worker can say about its tasks. It knows only their containers, and cannot keep them on its node.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::check::task_of_container;
use crate::fact::{Property, Subject};
use crate::finding::Finding;
use crate::json::{each, service, text};

/// Set for a command that `skep adopt --swarm` runs. The manager then protects and checks the host's tasks.
pub(crate) const MANAGED_VARIABLE: &str = "SKEP_ADOPT_BY_MANAGER";

fn running(containers: &[Value]) -> impl Iterator<Item = (&Value, Subject)> {
    let running = containers
        .iter()
        .filter(|container| container["State"]["Running"] == true);
    running.filter_map(|container| Some((container, task_of_container(container)?)))
}

fn has_mounts(container: &Value) -> bool {
    each(&container["HostConfig"]["Mounts"])
        .any(|mount| matches!(text(mount, "Type"), "volume" | "bind"))
}

/// The dry run's warning. It announces that replicas without mounts may come back on another node.
pub(crate) fn stopped_tasks(containers: &[Value]) -> Option<Finding> {
    let services =
        BTreeSet::from_iter(running(containers).filter_map(|(container, _)| service(container)));
    if services.is_empty() {
        return None;
    }
    let services = Vec::from_iter(services).join(", ");
    let is_managed = std::env::var_os(MANAGED_VARIABLE).is_some();
    let mut finding = if is_managed {
        Finding::warning(
            format!("Tasks on this host get new containers: {services}."),
            "",
        )
    } else {
        Finding::warning(
            format!("Tasks on this host are stopped, and may start on other nodes: {services}."),
            "Only `skep adopt --swarm` on a manager replaces them first, and gives them more than 10 seconds to stop",
        )
    };
    for (container, task) in running(containers) {
        if is_managed || task.is_replica() && !has_mounts(container) {
            finding = finding.announcing(task.with(Property::RunsHere));
        }
    }
    Some(finding)
}

const KEEP_ON_NODE: &str =
    "on a manager, pause all other nodes and drain this one. Afterwards, activate this one first";

fn replicas_with_data(containers: &[Value]) -> impl Iterator<Item = Subject> {
    let with_data =
        running(containers).filter(|(container, task)| task.is_replica() && has_mounts(container));
    with_data.map(|(_, task)| task)
}

/// The dry run's warnings about tasks that stay only if the node is back before the managers count it as down.
pub(super) fn tasks_with_data(containers: &[Value]) -> Vec<Finding> {
    if std::env::var_os(MANAGED_VARIABLE).is_some() {
        return Vec::new();
    }
    let warning = |task| {
        Finding::warning(
            format!(
                "The {task} may START ELSEWHERE WITHOUT ITS DATA if this node is away for more than 15 seconds."
            ),
            format!("Use `skep adopt --swarm`, or, {KEEP_ON_NODE}"),
        )
    };
    replicas_with_data(containers).map(warning).collect()
}

/// Names the tasks that a rollback of this node could take away from their data. dockerd's agent reports them as failed, and a
/// dockerd that leads starts them on any node.
pub(crate) fn tasks_at_risk(containers: &[Value]) -> Vec<String> {
    let describe =
        |task| format!("{task} could start on another node, without its data: {KEEP_ON_NODE}");
    replicas_with_data(containers).map(describe).collect()
}
