//! Keeps the last tasks of a service in rotation for a short time after their node is down, or until another task serves.
//!
//! The node may only have stalled. Then connections wait and succeed, where an empty load balancer would refuse them.

use skep_objects::swarmkit::{Node, Task, TaskState};
use skep_store::View;
use tokio::time::Instant;

use super::Hub;
use crate::endpoints::table::is_leaving;
use crate::node_change::is_down;
use crate::orchestrator::STALL_TOLERANCE;

impl Hub {
    pub(super) fn is_last(&self, task: &Task) -> bool {
        let last = self.last_tasks.get(task.service_id.as_str());
        last.is_some_and(|it| it.contains_key(&task.id))
    }

    pub(super) fn find_last_tasks(&mut self, old: &Node, node: &Node, now: Instant) {
        if is_down(old) || !is_down(node) {
            return;
        }
        let until = now + STALL_TOLERANCE;
        let view = &self.view;
        for task in view.tasks_by_node(&node.id) {
            let service = task.service_id.as_str();
            if runs(task)
                && !service.is_empty()
                && !view.tasks_by_service(service).any(|it| serves(view, it))
            {
                self.last_tasks
                    .entry(service.to_owned())
                    .or_default()
                    .insert(task.id.clone(), until);
                self.last_task_limits.push_back((until, task.clone()));
            }
        }
    }

    /// After a stall's length the node is probably dead, and clients should not wait for it.
    pub(super) fn expire_last_tasks(&mut self, now: Instant) {
        while self.last_task_limits.front().is_some_and(|it| it.0 <= now)
            && let Some((until, task)) = self.last_task_limits.pop_front()
        {
            // The node may have returned, and gone down again.
            if let Some(last) = self.last_tasks.get_mut(task.service_id.as_str())
                && last.get(&task.id) == Some(&until)
                && let Some(task) = self.view.task(&task.id).cloned()
            {
                last.remove(&task.id);
                self.refresh_task(&task);
            }
        }
    }

    /// Ends that exception where a change of this task, or of its node, has removed the reason.
    pub(super) fn check_last_tasks(&mut self, changed: &Task) {
        let service = changed.service_id.as_str();
        let Some(last) = self.last_tasks.remove(service) else {
            return;
        };
        let view = self.view.clone();
        let is_replaced = serves(&view, changed);
        for (task, until) in last
            .iter()
            .filter_map(|(id, until)| Some((view.task(id)?, *until)))
        {
            let stays = !is_replaced
                && task.observed_state() == TaskState::Running
                && view.node(&task.node_id).is_some_and(|it| is_down(it))
                && view
                    .tasks_by_slot(service, task.slot)
                    .any(|it| !is_leaving(it));
            if stays {
                self.last_tasks
                    .entry(service.to_owned())
                    .or_default()
                    .insert(task.id.clone(), until);
            } else {
                self.refresh_task(task);
            }
        }
    }
}

fn runs(task: &Task) -> bool {
    task.observed_state() == TaskState::Running && !is_leaving(task)
}

fn serves(view: &View, task: &Task) -> bool {
    runs(task) && view.node(&task.node_id).is_some_and(|it| !is_down(it))
}
