//! The line of one task.

use serde_json::Value;

use crate::cmd::objects::text;
use crate::output::{Extent, Messages, truncated};

/// With more tasks, there is only a line for the whole service.
pub(super) const MAX_LINES: usize = 20;

/// The states in their order. Those from `complete` on are final.
const STATES: [&str; 13] = [
    "new",
    "allocated",
    "pending",
    "assigned",
    "accepted",
    "preparing",
    "ready",
    "starting",
    "running",
    "complete",
    "shutdown",
    "failed",
    "rejected",
];
/// The number of states until a task runs, and until it has completed.
pub(super) const STEPS_TO_RUN: usize = 9;
pub(super) const STEPS_TO_COMPLETE: usize = 10;

/// The place of a state in [`STATES`], from 1. 0 for others.
pub(super) fn state_number(state: &str) -> usize {
    STATES
        .iter()
        .position(|known| *known == state)
        .map_or(0, |at| at + 1)
}

pub(super) fn desired_state(task: &Value) -> usize {
    state_number(text(task, "/DesiredState"))
}

pub(super) fn observed_state(task: &Value) -> usize {
    state_number(text(task, "/Status/State"))
}

/// Shows the error of a task, or else its state.
pub(super) fn show(lines: &mut Messages, id: &str, task: &Value, steps: usize) {
    let error = text(task, "/Status/Err").replace('\n', " ");
    if !error.is_empty() {
        lines.progress(id, &truncated(&error, 75), Extent::default());
        return;
    }
    let is_ending = desired_state(task) > STEPS_TO_RUN || observed_state(task) > STEPS_TO_RUN;
    if steps == STEPS_TO_COMPLETE || !is_ending {
        let state = format!("{:<9}", text(task, "/Status/State"));
        let extent = Extent {
            done: observed_state(task),
            all: steps,
            unit: "",
        };
        lines.progress(id, &state, extent);
    }
}
