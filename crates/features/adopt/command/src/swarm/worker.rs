//! What a worker can say about its tasks. It knows only their containers, and cannot keep them on its node.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::check::task_of_container;
use crate::error::Result;
use crate::fact::{Property, Subject};
use crate::finding::Finding;
use crate::host::Api;
use crate::json::{each, service, text};

/// Set for a command that `skep adopt --swarm` runs. The manager then protects and checks the host's tasks.
pub(crate) const MANAGED_VARIABLE: &str = "SKEP_ADOPT_BY_MANAGER";

fn running(containers: &[Value]) -> impl Iterator<Item = (&Value, Subject)> {
    let running = containers
        .iter()
        .filter(|container| container["State"]["Running"] == true);
    running.filter_map(|container| Some((container, task_of_container(container)?)))
}

fn is_replica(task: &Subject) -> bool {
    matches!(task, Subject::Task { slot, .. } if slot.parse::<u64>().is_ok())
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
    let mut finding = Finding::warning(
        format!(
            "Tasks on this host are stopped, and may start on other nodes: {}.",
            Vec::from_iter(services).join(", ")
        ),
        "Only `skep adopt --swarm` on a manager replaces them first, gives them more than 10 seconds to stop, and keeps them \
         from starting elsewhere on empty volumes",
    );
    let is_managed = std::env::var_os(MANAGED_VARIABLE).is_some();
    for (container, task) in running(containers) {
        if is_managed || is_replica(&task) && !has_mounts(container) {
            finding = finding.announcing(task.with(Property::RunsHere));
        }
    }
    Some(finding)
}

/// Names the tasks that a rollback of this node could take away from their data. dockerd's agent reports them as failed, and a
/// dockerd that leads starts them on any node.
pub(crate) fn tasks_at_risk(skep: &Api, containers: &[Value]) -> Result<Vec<String>> {
    let at_risk =
        running(containers).filter(|(container, task)| is_replica(task) && has_mounts(container));
    let at_risk = Vec::from_iter(at_risk.map(|(_, task)| task));
    if at_risk.is_empty() || skep.get("/info")?["Swarm"]["ControlAvailable"] == true {
        return Ok(Vec::new());
    }
    if skep.get("/swarm/leader")?["IsSkep"] == true {
        return Ok(Vec::new());
    }
    let describe = |task: &Subject| {
        format!(
            "{task} could start on another node, without its data: on a manager, pause all other nodes and drain this one. \
             Afterwards, activate this one first"
        )
    };
    Ok(at_risk.iter().map(describe).collect())
}
