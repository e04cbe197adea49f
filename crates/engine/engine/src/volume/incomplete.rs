//! Marks a new volume while it is being filled, so that no task is sent to it yet.

use super::Volumes;

/// The mark, which ends when this is dropped.
#[derive(Debug)]
pub struct Incomplete {
    volumes: Volumes,
    name: String,
}

impl Volumes {
    /// To be called before the volume is created.
    #[must_use]
    pub fn mark_incomplete(&self, name: &str) -> Incomplete {
        self.0.incomplete.lock().insert(name.to_owned());
        Incomplete {
            volumes: self.clone(),
            name: name.to_owned(),
        }
    }

    #[must_use]
    pub fn is_incomplete(&self, name: &str) -> bool {
        self.0.incomplete.lock().contains(name)
    }

    /// Tells the readers of [`Self::changes`] to look at a volume again.
    pub fn note_change(&self, name: &str) {
        let _ = self.0.changes.send(name.to_owned());
    }
}

impl Drop for Incomplete {
    fn drop(&mut self) {
        self.volumes.0.incomplete.lock().remove(&self.name);
        self.volumes.note_change(&self.name);
    }
}
