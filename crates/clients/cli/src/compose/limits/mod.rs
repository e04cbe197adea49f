//! Limits for loading a stack file. The loader also runs in the daemon, where a stack overflow or exhausted
//! memory ends the process.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::Value;

use crate::caller;
use crate::error::CliError;

/// How deep `extends`, `include` and `${A:-${B}}` may be nested.
pub(super) const MAX_NESTING: usize = 100;
/// The longest chain of services in `depends_on`.
pub(super) const MAX_DEPENDENCY_CHAIN: usize = 1000;
/// The longest name of a stack, service, network, volume, secret or config. Names are copied into many places.
const MAX_NAME_BYTES: usize = 255;

const MAX_EXPANDED_BYTES: usize = 256 << 20;
const MAX_EXPANDED_BYTES_IN_DAEMON: usize = 32 << 20;
/// The memory that is counted for a value, without its text.
const VALUE_BYTES: usize = 64;

/// Counts the bytes that loading reads or copies. Every step that can multiply its input spends from it. Clones
/// share the count.
#[derive(Debug, Clone, Default)]
pub(super) struct Budget(Arc<AtomicUsize>);

impl Budget {
    /// A separate count that starts at this one's.
    pub(super) fn fork(&self) -> Self {
        Self(Arc::new(AtomicUsize::new(self.0.load(Ordering::Relaxed))))
    }

    pub(super) fn spend(&self, bytes: usize) -> Result<(), CliError> {
        let bytes = bytes + VALUE_BYTES;
        let spent = self.0.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let limit = match caller::is_hidden() {
            true => MAX_EXPANDED_BYTES_IN_DAEMON,
            false => MAX_EXPANDED_BYTES,
        };
        match spent > limit {
            true => Err(CliError::new(format!(
                "stack file expands to more than {} MiB",
                limit >> 20
            ))),
            false => Ok(()),
        }
    }

    pub(super) fn spend_on(&self, value: &Value) -> Result<(), CliError> {
        self.spend(size(value))
    }
}

/// The estimated memory of a value.
fn size(value: &Value) -> usize {
    let content = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(size).sum(),
        Value::Object(fields) => fields
            .iter()
            .map(|(name, value)| name.len() + size(value))
            .sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    };
    VALUE_BYTES + content
}

pub(super) fn check_name(kind: &str, name: &str) -> Result<(), CliError> {
    match name.len() > MAX_NAME_BYTES {
        true => Err(CliError::new(format!(
            "{kind}: name \"{name:.20}...\" is longer than {MAX_NAME_BYTES} bytes"
        ))),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests;
