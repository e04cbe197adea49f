//! The progress of jobs, whose tasks are to complete.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::count;
use super::lines::{
    MAX_LINES, STEPS_TO_COMPLETE, desired_state, observed_state, show, state_number,
};
use crate::cmd::objects::text;
use crate::output::{Extent, Messages};

pub(super) struct JobProgress {
    /// The current run. Tasks of other runs do not count.
    iteration: Value,
    has_begun: bool,
    kind: JobKind,
}

enum JobKind {
    Replicated {
        wanted: usize,
        at_once: usize,
    },
    /// The nodes that had a task at the beginning.
    Global {
        nodes: BTreeSet<String>,
    },
}

impl JobProgress {
    /// `None` if the service is not a job.
    pub(super) fn of(service: &Value) -> Option<Self> {
        let mode = &service["Spec"]["Mode"];
        let kind = if let Some(job) = mode.get("ReplicatedJob") {
            let wanted = count(&job["TotalCompletions"], 1);
            let at_once = count(&job["MaxConcurrent"], wanted);
            JobKind::Replicated { wanted, at_once }
        } else {
            mode.get("GlobalJob")?;
            let nodes = BTreeSet::new();
            JobKind::Global { nodes }
        };
        Some(Self {
            iteration: service["JobStatus"]["JobIteration"]["Index"].clone(),
            has_begun: false,
            kind,
        })
    }

    /// Shows the tasks. Returns whether all have completed.
    pub(super) fn update(
        &mut self,
        tasks: &[Value],
        up: &BTreeSet<String>,
        lines: &mut Messages,
    ) -> bool {
        if !self.has_begun && !self.begin(tasks, up, lines) {
            return false;
        }
        let newest = self.newest(tasks);
        let (mut active, mut completed) = (0, 0);
        for (id, task) in &newest {
            if self.wanted() <= MAX_LINES {
                show(lines, &self.line(id, task), task, STEPS_TO_COMPLETE);
            }
            let state = text(task, "/Status/State");
            active += usize::from(state_number(state) < state_number("complete"));
            completed += usize::from(state == "complete");
        }
        self.overall(active, completed, lines);
        completed == self.wanted()
    }

    /// Draws every line once, so that they are in order. Returns false as long as there are no tasks.
    fn begin(&mut self, tasks: &[Value], up: &BTreeSet<String>, lines: &mut Messages) -> bool {
        let of_run = |task: &&Value| is_of_run(&self.iteration, task);
        if let JobKind::Global { nodes } = &mut self.kind {
            if tasks.iter().filter(of_run).count() == 0 && !up.is_empty() {
                return false;
            }
            let own = tasks.iter().filter(of_run);
            *nodes = own.map(|task| text(task, "/NodeID").to_owned()).collect();
        }
        self.has_begun = true;
        self.overall(0, 0, lines);
        if let JobKind::Replicated { wanted, .. } = self.kind
            && wanted <= MAX_LINES
        {
            for number in 1..=wanted {
                lines.progress(&format!("{number}/{wanted}"), " ", Extent::default());
            }
        }
        true
    }

    fn wanted(&self) -> usize {
        match &self.kind {
            JobKind::Replicated { wanted, .. } => *wanted,
            JobKind::Global { nodes } => nodes.len(),
        }
    }

    /// Slots begin with 0, and lines with 1.
    fn line(&self, id: &str, task: &Value) -> String {
        match self.kind {
            JobKind::Replicated { wanted, .. } => {
                format!("{}/{wanted}", task["Slot"].as_u64().unwrap_or(0) + 1)
            }
            JobKind::Global { .. } => id.to_owned(),
        }
    }

    /// The least advanced task of each slot or node.
    fn newest<'a>(&self, tasks: &'a [Value]) -> BTreeMap<String, &'a Value> {
        let mut newest: BTreeMap<String, &Value> = BTreeMap::new();
        for task in tasks.iter().filter(|task| is_of_run(&self.iteration, task)) {
            let key = match &self.kind {
                JobKind::Replicated { wanted, .. } => {
                    let slot = task["Slot"].as_u64().unwrap_or(0);
                    let is_one = usize::try_from(slot).is_ok_and(|slot| slot < *wanted);
                    (is_one && desired_state(task) > 0 && observed_state(task) > 0)
                        .then(|| format!("{slot:>20}"))
                }
                JobKind::Global { nodes } => {
                    let node = text(task, "/NodeID");
                    nodes.contains(node).then(|| node.to_owned())
                }
            };
            let Some(key) = key else { continue };
            let known = newest.get(&key);
            if known.is_none_or(|known| observed_state(task) < observed_state(known)) {
                newest.insert(key, task);
            }
        }
        newest
    }

    /// The lines above those of the tasks; numbers have a constant width.
    fn overall(&self, active: usize, completed: usize, lines: &mut Messages) {
        let wanted = self.wanted();
        let width = wanted.to_string().len();
        let extent = Extent {
            done: completed,
            all: wanted,
            unit: "",
        };
        let text = format!("{completed:>width$} out of {wanted} complete");
        lines.progress("job progress", &text, extent);
        if let JobKind::Replicated { at_once, .. } = self.kind {
            let width = at_once.to_string().len();
            let left = wanted.saturating_sub(completed).min(at_once);
            let text = format!("{active:>width$} out of {left:>width$} tasks");
            lines.progress("active tasks", &text, Extent::default());
        }
    }
}

fn is_of_run(iteration: &Value, task: &Value) -> bool {
    let own = &task["JobIteration"]["Index"];
    iteration.is_null() || own == iteration
}
