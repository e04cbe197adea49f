//! Whether other nodes could run a task.

use std::sync::Arc;

use skep_objects::swarmkit::{Node, Task};
use skep_store::View;

use super::slot;
use crate::scheduler::filter::Requirements;
use crate::scheduler::nodes::Cluster;

/// Whether the node has room for another task like this one, which has these requirements.
pub fn has_room(node: &Node, like: &Task, requirements: &Requirements, view: &View) -> bool {
    let Some(node) = view.node(&node.id) else {
        return false;
    };
    let mut cluster = Cluster::default();
    let at = cluster.set_node(Arc::clone(node));
    let mut here = 0;
    for task in view.tasks_by_node(&node.id) {
        cluster.apply_task(task);
        here += u32::from(task.service_id == like.service_id && slot::is_live(task));
    }
    cluster
        .node(at)
        .is_some_and(|state| requirements.refusal(state, here).is_none())
}
