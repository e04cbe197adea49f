//! Shows in the doctor what could not be saved for one mount, as long as its task runs.

use std::collections::BTreeMap;
use std::io::Error;
use std::path::Path;

use parking_lot::Mutex;
use skep_supervisor::{Degradation, Supervisor};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Saved {
    ReplacedFile,
    Snapshot,
    Versions,
}

#[derive(Debug)]
pub(in crate::engine) struct SaveReport {
    supervisor: Supervisor,
    task: String,
    problems: Mutex<BTreeMap<Saved, Option<Degradation>>>,
}

impl SaveReport {
    pub(in crate::engine) fn new(supervisor: &Supervisor, task: &str) -> Self {
        Self {
            supervisor: supervisor.clone(),
            task: task.to_owned(),
            problems: Mutex::default(),
        }
    }

    pub(super) fn set(&self, what: Saved, source: &Path, failure: Option<&Error>) {
        let (source, task) = (source.display(), &self.task);
        let problem = failure.map(|error| {
            let cause = match what {
                Saved::ReplacedFile => format!(
                    "{source} was replaced, and writes to the old file cannot be saved ({error}): read it with `service exec` before task {task} stops"
                ),
                Saved::Snapshot | Saved::Versions => format!(
                    "the state of {source} cannot be saved for a rollback ({error}): check the disk of the data root, then run `service update --force`"
                ),
            };
            self.supervisor.register("task").degrade(cause).about("tasks", task)
        });
        self.problems.lock().insert(what, problem);
    }
}
