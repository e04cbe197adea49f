//! The tasks whose log lines were forwarded recently.
//!
//! Docker's command line inspects the task of each line, and exits if it is not found. The reaper may have deleted it by then.

use std::{collections::HashMap, sync::Arc, time::Duration};

use skep_objects::swarmkit::Task;
use tokio::time::Instant;

/// How long a client may take to read a line.
const RETENTION: Duration = Duration::from_secs(5 * 60);

/// The tasks by id, each with the time of its last line.
#[derive(Debug, Default)]
pub struct LoggedTasks {
    tasks: HashMap<String, (Arc<Task>, Instant)>,
    pruned_at: Option<Instant>,
}

impl LoggedTasks {
    /// Notes that a line of this task is forwarded.
    pub fn note(&mut self, task: Arc<Task>) {
        let now = Instant::now();
        if self.pruned_at.is_none_or(|at| now - at >= RETENTION) {
            self.tasks.retain(|_, (_, at)| now - *at < RETENTION);
            self.pruned_at = Some(now);
        }
        self.tasks.insert(task.id.clone(), (task, now));
    }

    /// Returns a task as it was at its last line.
    pub fn find(&self, id: &str) -> Option<&Arc<Task>> {
        let (task, at) = self.tasks.get(id)?;
        (at.elapsed() < RETENTION).then_some(task)
    }
}
