//! Finds services whose tasks all ended up on one node while other hosts were migrated. Pure.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::json::each;

/// Half the tasks of each service that runs only on this node but could run on others: the service would be down while
/// this node is. Their replacements go to the least loaded nodes.
pub(super) fn colocated(
    node_id: &str,
    tasks: &Value,
    services: &Value,
    nodes: &Value,
) -> Vec<String> {
    let takes_tasks = |node: &Value| {
        node["ID"] != node_id
            && node["Status"]["State"] == "ready"
            && node["Spec"]["Availability"] == "active"
    };
    if !each(nodes).any(takes_tasks) {
        return Vec::new();
    }
    // By service: its tasks, and whether all of them are here.
    let mut running: BTreeMap<&str, (Vec<&str>, bool)> = BTreeMap::new();
    for task in each(tasks) {
        if task["Status"]["State"] == "running" && task["DesiredState"] == "running" {
            let service = task["ServiceID"].as_str().unwrap_or_default();
            let (own, all_here) = running.entry(service).or_insert((Vec::new(), true));
            own.extend(task["ID"].as_str());
            *all_here &= task["NodeID"] == node_id;
        }
    }
    let free = each(services).filter(|service| is_free(&service["Spec"]));
    let here = free.filter_map(|service| running.get(service["ID"].as_str()?));
    here.filter(|(_, all_here)| *all_here)
        .flat_map(|(own, _)| own[..own.len() / 2].iter().map(|id| (*id).to_owned()))
        .collect()
}

/// Whether nothing, such as a constraint or a mount, ties its tasks to certain nodes.
fn is_free(spec: &Value) -> bool {
    let task = &spec["TaskTemplate"];
    let mut mounts = each(&task["ContainerSpec"]["Mounts"]);
    spec["Mode"]["Replicated"].is_object()
        && each(&task["Placement"]["Constraints"]).next().is_none()
        && mounts.all(|mount| mount["Type"] == "tmpfs")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[track_caller]
    fn check(spec: &Value, on: &[&str], other_node: &str, expect: &[&str]) {
        let task = |(number, node): (usize, &&str)| json!({"ID": number.to_string(), "ServiceID": "web", "NodeID": node, "DesiredState": "running", "Status": {"State": "running"}});
        let tasks: Vec<Value> = on.iter().enumerate().map(task).collect();
        let services = json!([{"ID": "web", "Spec": spec}]);
        let node = |id: &str, availability: &str| json!({"ID": id, "Spec": {"Availability": availability}, "Status": {"State": "ready"}});
        let nodes = json!([node("here", "active"), node("there", other_node)]);
        let found = colocated("here", &Value::Array(tasks), &services, &nodes);
        assert_eq!(found, expect);
    }

    #[test]
    fn half_of_the_tasks_leave_that_could_run_elsewhere() {
        let free = json!({"Mode": {"Replicated": {}}});
        check(&free, &["here"; 4], "active", &["0", "1"]);
        check(&free, &["here"; 4], "drain", &[]);
        check(&free, &["here", "there"], "active", &[]);
        check(&free, &["here"], "active", &[]);
        let mut bound = free.clone();
        bound["TaskTemplate"]["Placement"]["Constraints"] = json!(["node.hostname==here"]);
        check(&bound, &["here"; 4], "active", &[]);
        let mut stores = free;
        stores["TaskTemplate"]["ContainerSpec"]["Mounts"] = json!([{"Type": "volume"}]);
        check(&stores, &["here"; 4], "active", &[]);
    }
}
