//! What is wrong with the swarm, by this manager's store and the leader's view of the nodes.

use std::time::{SystemTime, UNIX_EPOCH};

use skep_objects::TaskRow;
use skep_objects::problems::{Level, NodeFacts, Problem, ServiceFacts, Subject, problems};
use skep_objects::skep_v1::NodeLoad;
use skep_objects::swarmkit::{Node, Service, Task};
use skep_store::{StoreObject as _, View};

use crate::error::SwarmError;
use crate::{SwarmNode, info};

impl SwarmNode {
    /// The swarm as this manager's store has it. A view costs nothing, and has a version.
    pub fn view(&self) -> Result<View, SwarmError> {
        let manager = self.membership().manager()?;
        manager.view().ok_or(SwarmError::ManagerNotReady)
    }

    /// Whether this node's manager is the leader.
    pub fn leads(&self) -> bool {
        let manager = self.membership().manager();
        manager.is_ok_and(|manager| manager.leads())
    }

    /// Everything that is wrong, the worst first. `loads` is what nodes say of their disks.
    pub async fn problems(&self, loads: &[NodeLoad]) -> Result<Vec<Problem>, SwarmError> {
        let manager = self.membership().manager()?;
        let view = manager.view().ok_or(SwarmError::ManagerNotReady)?;
        // Only the leader knows which managers can be reached. Without one, the store has to do.
        let nodes = info::nodes(&*manager.control()).await;
        let nodes =
            nodes.unwrap_or_else(|_| view.all::<Node>().map(|node| Node::clone(node)).collect());
        let nodes: Vec<NodeFacts> = nodes.iter().map(|node| facts(node, loads)).collect();
        let services = view
            .all::<Service>()
            .map(|service| ServiceFacts::of(service));
        let services: Vec<ServiceFacts> = services.collect();
        let tasks: Vec<TaskRow> = view.all::<Task>().map(|task| TaskRow::of(task)).collect();
        let mut found = problems(&nodes, &services, &tasks, now());
        found.extend(names(&view));
        found.sort_by_key(|problem| problem.level);
        Ok(found)
    }
}

/// Services that do not answer by their names as their labels ask.
fn names(view: &View) -> impl Iterator<Item = Problem> {
    let troubles = skep_manager::troubles_with_names(view).into_iter();
    troubles.filter_map(|(id, why)| {
        let name = view.get::<Service>(&id)?.name().to_owned();
        Some(Problem {
            level: Level::Bad,
            text: format!("{name} is not served by name as its labels ask"),
            why,
            about: vec![Subject {
                kind: "services".to_owned(),
                id,
                name,
            }],
        })
    })
}

fn facts(node: &Node, loads: &[NodeLoad]) -> NodeFacts {
    let load = loads.iter().find(|load| load.node_id == node.id);
    let load = load.and_then(|load| load.load).unwrap_or_default();
    let used = load.disk_used_bytes.saturating_mul(100);
    NodeFacts {
        disk_used_percent: used.checked_div(load.disk_bytes).unwrap_or(0),
        ..NodeFacts::of(node)
    }
}

/// Milliseconds since 1970.
fn now() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| {
        i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
    })
}
