//! Gives a volume another name and other labels. Its content is not copied.
//!
//! The new record is written beside the old one first. After a crash, the name of the directory says which is valid.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use skep_objects::SET_ASIDE_LABEL;
use skep_objects::api::container::StringMap;
use skep_runtime::device_mount::is_mounted;

use super::{Entry, VolumeRecord, Volumes, no_such, validate_name};
use crate::error::{EngineError, Result};

const NEW_RECORD: &str = "volume.json.renamed";

impl Volumes {
    /// `origin` identifies the operation, for [`Self::origin`]. Stopped containers keep the old name. Blocks.
    ///
    /// # Errors
    /// The volume is in use or not on this host's disk, the name is taken, or the disk fails.
    pub fn rename(
        &self,
        from: &str,
        to: &str,
        labels: Option<StringMap>,
        origin: &str,
    ) -> Result<()> {
        validate_name(to)?;
        let refused = |why| EngineError::conflict(format!("rename volume {from} to {to}: {why}"));
        let rename = || {
            let (device, mounted) = self.device(from)?;
            if device.is_some()
                || self.plugin_mounts(from)?.is_some()
                || self.replicated_id(from).is_some()
            {
                return Err(refused("it is not a volume of this host alone"));
            }
            let users = mounted.lock();
            if !users.is_empty() || is_mounted(&self.data_dir(from)) {
                return Err(refused("it is in use"));
            }
            let (old_dir, new_dir) = (self.dir(from), self.dir(to));
            if new_dir.exists() {
                return Err(refused("that name is taken"));
            }
            let old = self.known().get(from).map(|it| it.record.clone());
            let record = VolumeRecord {
                name: to.to_owned(),
                labels,
                conversion: origin.to_owned(),
                ..old.ok_or_else(|| no_such(from))?
            };
            record.write(&old_dir.join(NEW_RECORD))?;
            fs::rename(&old_dir, &new_dir).map_err(EngineError::io("rename", &old_dir))?;
            let mut known = self.known();
            known.remove(from);
            known.insert(to.to_owned(), Entry::of(record));
            drop(known);
            self.event("destroy", from, BTreeMap::new());
            self.event("create", to, BTreeMap::new());
            settle(&new_dir)
        };
        match from == to {
            true => Err(refused("that name is taken")),
            false => self.in_turn(from.min(to), || self.in_turn(from.max(to), rename)),
        }
    }

    /// Renames a volume to `NAME-of-HOST-DATE`, without its labels. Blocks.
    ///
    /// # Errors
    /// As [`Self::rename`].
    pub fn set_aside(&self, name: &str, origin: &str) -> Result<String> {
        let label = (SET_ASIDE_LABEL.to_owned(), origin.to_owned());
        let aside = self.aside_name(name);
        self.rename(name, &aside, Some([label].into()), "")?;
        Ok(aside)
    }

    /// The id of the conversion or move that has produced the volume.
    #[must_use]
    pub fn origin(&self, name: &str) -> Option<String> {
        Some(self.known().get(name)?.record.conversion.clone()).filter(|it| !it.is_empty())
    }
}

/// Completes the renaming of a volume, or discards one that has not happened.
pub(super) fn settle(dir: &Path) -> Result<()> {
    let path = dir.join(NEW_RECORD);
    if !path.exists() {
        return Ok(());
    }
    let record = VolumeRecord::read(&path)?;
    if let Some(root) = dir.parent().filter(|_| dir.ends_with(&record.name)) {
        skep_files::sync_folder(root).map_err(EngineError::io("sync", root))?;
        record.save(dir)?;
    }
    fs::remove_file(&path).map_err(EngineError::io("remove", &path))?;
    skep_files::sync_folder(dir).map_err(EngineError::io("sync", dir))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_crash_the_record_has_the_name_of_its_directory() {
        let record = |name: &str| VolumeRecord {
            name: name.to_owned(),
            ..VolumeRecord::default()
        };
        for name in ["old", "new"] {
            let root = tempfile::tempdir().unwrap();
            let dir = root.path().join(name);
            fs::create_dir(&dir).unwrap();
            record("old").save(&dir).unwrap();
            record("new").write(&dir.join(NEW_RECORD)).unwrap();
            settle(&dir).unwrap();
            assert_eq!(VolumeRecord::load(&dir).unwrap().name, name);
            assert!(!dir.join(NEW_RECORD).exists());
        }
    }
}
