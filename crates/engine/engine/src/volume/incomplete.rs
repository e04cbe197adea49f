//! Volumes that lack their files: a new one that is being filled, and one whose directory was deleted by hand.

use super::{Volumes, no_such};
use crate::error::{EngineError, Result};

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

    /// Makes a volume whose directory is gone an empty one, which can be mounted and restored again. Blocks.
    ///
    /// # Errors
    /// There is no such volume, or the disk fails.
    pub fn recreate_directory(&self, name: &str) -> Result<()> {
        self.in_turn(name, || {
            let record = self.known().get(name).map(|entry| entry.record.clone());
            let record = record.ok_or_else(|| no_such(name))?;
            let data = self.data_dir(name);
            std::fs::create_dir_all(&data).map_err(EngineError::io("create", &data))?;
            record.save(&self.dir(name))
        })?;
        self.note_change(name);
        Ok(())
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
