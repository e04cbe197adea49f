//! Objects that are too large for a log entry. The leader's loops skip them.
//!
//! A task repeats its service's spec and its networks, so it can be too large although both were small enough
//! to be stored. Such a task must not stop the loops for all other objects. They skip its service, or the
//! object itself if it has none, until a user changes it.

use std::collections::BTreeSet;

use skep_objects::swarmkit::Task;
use skep_store::{Event, MAX_ENTRY_BYTES, Object, Tx};
use tracing::error;

/// The id under which a task is skipped: its service's, or its own if it has no service.
#[must_use]
pub fn owner(task: &Task) -> &str {
    if task.service_id.is_empty() {
        &task.id
    } else {
        &task.service_id
    }
}

/// The objects that the loops skip.
#[derive(Debug, Default)]
pub struct OversizedObjects {
    /// Ids of services, and of objects without a service.
    owners: BTreeSet<String>,
    found: bool,
}

impl OversizedObjects {
    /// Whether the loops skip this service or object.
    #[must_use]
    pub fn has(&self, owner: &str) -> bool {
        self.owners.contains(owner)
    }

    /// Removes an object that a user changed. Returns whether it was here.
    pub fn observe(&mut self, event: &Event) -> bool {
        match event.object() {
            // A change of a task's state does not make the task smaller.
            Some(Object::Task(_)) | None => false,
            Some(object) => self.owners.remove(object.id()),
        }
    }

    /// Adds the objects that make this transaction too large, each by itself.
    pub fn find_in(&mut self, tx: &mut Tx) {
        if tx.encoded_len() <= MAX_ENTRY_BYTES {
            return;
        }
        for event in tx.changes() {
            let Some(object) = event.object() else {
                continue;
            };
            let bytes = event.encoded_len();
            if bytes <= MAX_ENTRY_BYTES {
                continue;
            }
            let owner = match object {
                Object::Task(task) => owner(task),
                other => other.id(),
            };
            if self.owners.insert(owner.to_owned()) {
                self.found = true;
                error!(
                    object.id = object.id(),
                    owner.id = owner,
                    bytes,
                    "object is too large to be replicated: skipped until it changes"
                );
            }
        }
    }

    /// Whether an object was added since the last call.
    pub fn take_found(&mut self) -> bool {
        std::mem::take(&mut self.found)
    }
}
