//! The load of tasks as nodes last reported it. It is not in the store, because it is outdated in
//! seconds and only the leader needs it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use skep_objects::skep_v1::TaskUsage;

use crate::clock::{Clock, MonotonicTime};

pub const FRESH: Duration = Duration::from_secs(20);

/// The load of all tasks. Clones share it.
#[derive(Debug, Clone)]
pub struct UsageBook {
    /// By node. A node reports its own tasks only.
    reports: Arc<Mutex<HashMap<String, Report>>>,
    clock: Clock,
}

/// The last report of a node.
#[derive(Debug)]
struct Report {
    at: MonotonicTime,
    tasks: HashMap<String, TaskUsage>,
}

impl UsageBook {
    /// Creates an empty set of reports.
    #[must_use]
    pub fn new(clock: Clock) -> Self {
        Self {
            reports: Arc::default(),
            clock,
        }
    }

    fn reports(&self) -> MutexGuard<'_, HashMap<String, Report>> {
        self.reports.lock()
    }

    /// Records a node's current report. It covers all its tasks whose load matters.
    pub fn record(&self, node: &str, said: Vec<TaskUsage>) {
        if !said.is_empty() {
            self.note(node, said, self.clock.now().monotonic);
        }
    }

    /// Records a node's report at a given time. It replaces the one before.
    pub fn note(&self, node: &str, said: Vec<TaskUsage>, at: MonotonicTime) {
        let tasks = said.into_iter();
        let tasks = tasks.map(|usage| (usage.task_id.clone(), usage)).collect();
        self.reports().insert(node.to_owned(), Report { at, tasks });
    }

    /// The load of a task, if its node reported it recently.
    #[must_use]
    pub fn of(&self, task: &str, node: &str, now: MonotonicTime) -> Option<TaskUsage> {
        let reports = self.reports();
        let report = reports.get(node).filter(|report| report.at + FRESH > now)?;
        report.tasks.get(task).cloned()
    }

    /// Drops outdated reports.
    pub fn forget_old(&self, now: MonotonicTime) {
        self.reports().retain(|_, report| report.at + FRESH > now);
    }
}
