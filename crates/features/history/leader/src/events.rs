//! Finds failures and outages among the store's events.

use std::collections::BTreeMap;
use std::sync::Arc;

use skep_api::task_output::can_be_masked;
use skep_manager::local_data::hostname;
use skep_manager::support::{is_down, is_live};
use skep_objects::ONE_OFF_LABEL;
use skep_objects::explain::TaskFailure;
use skep_objects::history::{Failure, NodeEvent};
use skep_objects::jobs::has_service_label;
use skep_objects::swarmkit::{Task, TaskState};
use skep_store::{Event, Object, View};

const MAX_CAUSE_CHARS: usize = 500;

/// A failure, with its task if that has output.
pub type NewFailure = (Failure, Option<Arc<Task>>);

/// What is still to be stored, the oldest first.
#[derive(Default)]
pub struct Unwritten {
    /// By service.
    pub failures: BTreeMap<String, Vec<NewFailure>>,
    pub nodes: Vec<NodeEvent>,
}

impl Unwritten {
    pub fn is_empty(&self) -> bool {
        self.failures.is_empty() && self.nodes.is_empty()
    }

    pub fn observe(&mut self, event: &Event, view: &View, now: i64) {
        let Event::Updated { old, new } = event else {
            return;
        };
        match (old, new) {
            (Object::Node(old), Object::Node(new)) if is_down(old) != is_down(new) => {
                self.add_node(
                    view,
                    &new.id,
                    if is_down(new) { "down" } else { "ready" },
                    now,
                );
                for task in view.tasks_by_node(&new.id) {
                    if is_down(new) && is_live(task) && !task.has_stopped() {
                        let cause = format!("its node {} was down", hostname(view, &new.id));
                        self.add_failure(view, task, &cause, now);
                    }
                }
            }
            (Object::Task(old), Object::Task(new)) if !old.has_stopped() && has_failed(new) => {
                self.add_failure(view, new, &TaskFailure::of(new).why(), now);
            }
            _ => {}
        }
    }

    pub fn add_node(&mut self, view: &View, node: &str, event: &str, time: i64) {
        let (node, event) = (hostname(view, node).to_owned(), event.to_owned());
        self.nodes.push(NodeEvent { time, node, event });
    }

    fn add_failure(&mut self, view: &View, task: &Arc<Task>, cause: &str, now: i64) {
        if has_service_label(task, ONE_OFF_LABEL) {
            return;
        }
        let failure = Failure {
            first: now,
            last: now,
            count: 1,
            cause: cause
                .chars()
                .filter(|it| !it.is_control())
                .take(MAX_CAUSE_CHARS)
                .collect(),
            task: task.id.clone(),
            node: hostname(view, &task.node_id).to_owned(),
            output: String::new(),
        };
        let with_output = (task.observed_state() == TaskState::Failed && can_be_masked(view, task))
            .then(|| task.clone());
        let of_service = self.failures.entry(task.service_id.to_string());
        of_service.or_default().push((failure, with_output));
    }
}

fn has_failed(task: &Task) -> bool {
    matches!(
        task.observed_state(),
        TaskState::Failed | TaskState::Rejected
    )
}
