//! Whether a volume still is the one that earlier backups were made of.

use super::{VolumeRecord, Volumes, no_such};
use crate::error::{EngineError, Result};

/// The [origin](Volumes::origin) of a volume that a restore has created.
pub const RESTORED: &str = "restore";

impl Volumes {
    /// What the volume's backups call it. `None` before the first one.
    #[must_use]
    pub fn identity(&self, name: &str) -> Option<String> {
        Some(self.known().get(name)?.record.identity.clone()).filter(|it| !it.is_empty())
    }

    /// Stores the identity with the volume, so that it keeps it under a new name. Blocks.
    ///
    /// # Errors
    /// There is no such volume, or the disk fails.
    pub fn set_identity(&self, name: &str, identity: &str) -> Result<()> {
        self.in_turn(name, || {
            self.edit_record(name, |record| identity.clone_into(&mut record.identity))
        })
    }

    /// Makes a volume whose directory is gone a new, empty one, which can be mounted and restored again. Blocks.
    ///
    /// # Errors
    /// There is no such volume, or the disk fails.
    pub fn recreate_directory(&self, name: &str) -> Result<()> {
        self.in_turn(name, || {
            self.stored(name).ok_or_else(|| no_such(name))?;
            let data = self.data_dir(name);
            std::fs::create_dir_all(&data).map_err(EngineError::io("create", &data))?;
            self.edit_record(name, |record| {
                record.identity.clear();
                record.conversion.clear();
            })
        })?;
        self.note_change(name);
        Ok(())
    }

    /// The caller has the volume's turn.
    fn edit_record(&self, name: &str, change: impl FnOnce(&mut VolumeRecord)) -> Result<()> {
        let record = self.known().get(name).map(|entry| entry.record.clone());
        let mut record = record.ok_or_else(|| no_such(name))?;
        change(&mut record);
        record.save(&self.dir(name))?;
        if let Some(entry) = self.known().get_mut(name) {
            entry.record = record;
        }
        Ok(())
    }
}
