//! The order in which the hosts of a swarm are migrated. Pure.

use serde_json::Value;
use skep_objects::DATA_PATH_LABEL;

use crate::json::each;

/// Managers come after workers, because a swarm with both kinds of managers is slow to elect a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Worker,
    Manager,
    Leader,
    /// The host of the command, which needs its engine until then.
    Own,
}

/// A host of the swarm.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) rank: Rank,
    pub(super) name: String,
    pub(super) id: String,
    pub(super) addr: String,
    pub(super) is_moved: bool,
    pub(super) is_ready: bool,
}

/// The hosts in migration order, from the API's list of nodes.
pub(super) fn order(nodes: &Value, own_id: &str) -> Vec<Member> {
    let mut members: Vec<Member> = each(nodes).map(|node| member(node, own_id)).collect();
    members.sort_by(|a, b| (a.rank, &a.name, &a.id).cmp(&(b.rank, &b.name, &b.id)));
    members
}

fn member(node: &Value, own_id: &str) -> Member {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let manager = &node["ManagerStatus"];
    let is_reachable = manager.is_null() || manager["Reachability"] == "reachable";
    let id = text(&node["ID"]);
    Member {
        rank: match (id == own_id, manager["Leader"] == true, manager.is_null()) {
            (true, ..) => Rank::Own,
            (_, true, _) => Rank::Leader,
            (_, _, false) => Rank::Manager,
            _ => Rank::Worker,
        },
        name: text(&node["Description"]["Hostname"]),
        addr: addr(node),
        is_moved: node["Description"]["Engine"]["Labels"]
            .get(DATA_PATH_LABEL)
            .is_some(),
        is_ready: node["Status"]["State"] == "ready" && is_reachable,
        id,
    }
}

/// Where a node is reached. Of the leader dockerd may know no other address than that of its manager.
fn addr(node: &Value) -> String {
    let manager = node["ManagerStatus"]["Addr"].as_str();
    let manager = manager.and_then(|addr| addr.rsplit_once(':'));
    let manager = manager.map(|(host, _)| host.trim_matches(['[', ']']));
    let worker = node["Status"]["Addr"].as_str();
    manager.or(worker).unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn managers_are_migrated_after_workers_and_the_own_host_last() {
        let node = |name: &str, manager: Value, label: &str| {
            json!({
                "ID": name, "Description": {"Hostname": name, "Engine": {"Labels": {label: ""}}},
                "Status": {"State": "ready", "Addr": "192.0.2.1"}, "ManagerStatus": manager,
            })
        };
        let manager = |is_leader: bool| json!({"Leader": is_leader, "Reachability": "reachable", "Addr": "[2001:db8::1]:2377"});
        let nodes = json!([
            node("own", manager(false), "x"),
            node("leader", manager(true), "x"),
            node("m2", manager(false), DATA_PATH_LABEL),
            node("w2", Value::Null, "x"),
            node("w1", Value::Null, "x"),
        ]);
        let order = order(&nodes, "own");
        let names: Vec<&str> = order.iter().map(|member| member.name.as_str()).collect();
        assert_eq!(names, ["w1", "w2", "m2", "leader", "own"]);
        let moved: Vec<bool> = order.iter().map(|member| member.is_moved).collect();
        assert_eq!(moved, [false, false, true, false, false]);
        assert!(order.iter().all(|member| member.is_ready));
        let addrs: Vec<&str> = order.iter().map(|member| member.addr.as_str()).collect();
        assert_eq!(addrs[1..3], ["192.0.2.1", "2001:db8::1"]);
    }
}
