//! The tasks whose lines this manager has sent from kept logs.
//!
//! Docker's command line inspects the task of each line, and exits if it is not found. The store has deleted most of them.

use std::collections::{HashMap, VecDeque};

use parking_lot::Mutex;
use skep_objects::kept_logs::LogLine;
use skep_objects::swarmkit::task_spec::Runtime;
use skep_objects::swarmkit::{Task, TaskSpec, TaskState, TaskStatus};

const MAX_TASKS: usize = 20_000;

#[derive(Debug, Default)]
pub struct LoggedTasks(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// The service, the slot and the node, by the task's id.
    tasks: HashMap<String, (String, u64, String)>,
    order: VecDeque<String>,
}

impl LoggedTasks {
    pub(crate) fn note(&self, line: &LogLine) {
        let mut known = self.0.lock();
        if known.tasks.contains_key(&line.task) {
            return;
        }
        known.tasks.insert(
            line.task.clone(),
            (line.service.clone(), line.slot, line.node.clone()),
        );
        known.order.push_back(line.task.clone());
        if known.order.len() > MAX_TASKS
            && let Some(oldest) = known.order.pop_front()
        {
            known.tasks.remove(&oldest);
        }
    }

    /// What is known of a task that the store no longer has.
    pub fn find(&self, id: &str) -> Option<Task> {
        let (service, slot, node) = self.0.lock().tasks.get(id)?.clone();
        // Docker's command line reads the container spec without a check.
        let spec = TaskSpec {
            runtime: Some(Runtime::Container(Default::default())),
            ..TaskSpec::default()
        };
        let status = TaskStatus {
            state: TaskState::Remove.into(),
            message: "removed; only its log is kept".into(),
            ..TaskStatus::default()
        };
        let mut task = Task {
            id: id.to_owned(),
            service_id: service.as_str().into(),
            node_id: node.as_str().into(),
            slot,
            spec: Some(spec.into()),
            status: Some(status),
            ..Task::default()
        };
        task.set_desired_state(TaskState::Remove);
        Some(task)
    }
}
