//! Limits the work of a rendering. Managers and agents render templates that users write, and a few bytes of
//! `range` or `print` could otherwise take all memory, or never end.

use std::cell::Cell;

use serde_json::Value;

const MAX_BYTES: usize = 64 << 20;
/// What is counted for a step of the rendering, and for a value without its text.
pub(super) const STEP_BYTES: usize = 64;

/// The bytes that a rendering may still produce. Intermediate values count, so this limits the time too.
#[derive(Debug)]
pub(super) struct Budget(Cell<usize>);

impl Budget {
    pub(super) fn new() -> Self {
        Self(Cell::new(MAX_BYTES))
    }

    /// A budget with which an object of any size can be printed.
    pub(super) fn for_object(object: &Value) -> Self {
        Self(Cell::new(MAX_BYTES + 8 * size(object)))
    }

    /// Fails if so many bytes are not left.
    pub(super) fn check(&self, bytes: usize) -> Result<(), String> {
        match bytes > self.0.get() {
            true => Err(format!(
                "exceeded maximum template work ({} MiB of output and intermediate values)",
                MAX_BYTES >> 20
            )),
            false => Ok(()),
        }
    }

    /// After one failure every further step fails, also if a caller ignores the error.
    pub(super) fn spend(&self, bytes: usize) -> Result<(), String> {
        let checked = self.check(bytes);
        self.0.set(self.0.get().saturating_sub(bytes));
        checked
    }
}

/// The estimated memory of a value.
pub(super) fn size(value: &Value) -> usize {
    let content = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(size).sum(),
        Value::Object(fields) => fields
            .iter()
            .map(|(name, value)| name.len() + size(value))
            .sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    };
    STEP_BYTES + content
}
