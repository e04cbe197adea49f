//! A volume's record on disk.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use skep_lease::DRIVER;
use skep_objects::api::container::StringMap;
use skep_objects::reference::is_hex_id;

use crate::disk::write_atomically;
use crate::error::{EngineError, Result};
use crate::timestamp;

/// A second file with the same record.
pub(super) const SPARE: &str = "volume.json.spare";

/// What `volume.json` holds.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct VolumeRecord {
    #[serde(default)]
    pub version: u32,
    pub name: String,
    pub created: String,
    #[serde(default)]
    pub labels: Option<StringMap>,
    #[serde(default)]
    pub options: Option<StringMap>,
    /// Name of the plugin that has the content; empty for the local driver.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub driver: String,
    /// The swarm's id of a replicated volume, of which this is a node's part.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub copied: String,
    /// The id of the conversion or move that has produced the content, or [`super::RESTORED`].
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub conversion: String,
    /// Names its backups, also after a move or a restore. Empty before the first one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub identity: String,
    /// It was set aside after a failover, and may have writes that the replicated volume lacks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_lost_writes: bool,
    /// It was set aside after a failover that has lost nothing. The next such volume replaces it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_redundant: bool,
}

impl VolumeRecord {
    pub(super) fn load(dir: &Path) -> Result<Self> {
        let record = match Self::read(&dir.join("volume.json")) {
            Err(error @ EngineError::Record { .. }) => {
                let spare = Self::read(&dir.join(SPARE)).ok();
                let is_its = |spare: &Self| dir.ends_with(&spare.name);
                let Some(spare) = spare.filter(is_its) else {
                    return Err(error);
                };
                tracing::warn!(volume.name = %spare.name, %error, "record of a volume is damaged, restoring it from its backup copy");
                // The spare serves again if this fails.
                let _ = spare.write(&dir.join("volume.json"));
                spare
            }
            read => read?,
        };
        if record.needs_spare() && !dir.join(SPARE).exists() {
            // An earlier release wrote none. The volume works without.
            let _ = record.write(&dir.join(SPARE));
        }
        Ok(record)
    }

    pub(super) fn read(path: &Path) -> Result<Self> {
        let bytes = std::fs::read(path).map_err(EngineError::io("read", path))?;
        let path = path.to_owned();
        serde_json::from_slice(&bytes).map_err(|source| EngineError::Record { path, source })
    }

    /// Without its record, such a volume would no longer be replicated or backed up.
    fn needs_spare(&self) -> bool {
        let mut labels = self.labels.iter().flat_map(|labels| labels.keys());
        !self.copied.is_empty() || labels.any(|label| label == skep_objects::BACKUP_LABEL)
    }

    /// Rebuilds an unreadable record from the volume's directory, and keeps the old one as
    /// `volume.json.damaged`. Only the name, and what follows from it, can be recovered.
    pub(super) fn rebuilt(dir: &Path) -> Option<Self> {
        let name = dir.file_name()?.to_str()?.to_owned();
        let damaged = dir.join("volume.json");
        let made = std::fs::metadata(dir).and_then(|meta| meta.modified());
        let anonymous = is_hex_id(&name).then(|| (super::ANONYMOUS.to_owned(), String::new()));
        let record = Self {
            name,
            created: timestamp::text_in_seconds(made.ok()?),
            labels: anonymous.map(|label| BTreeMap::from([label])),
            driver: match dir.join("image").exists() {
                true => DRIVER.to_owned(),
                false => String::new(),
            },
            ..Self::default()
        };
        std::fs::create_dir_all(dir.join("_data")).ok()?;
        match std::fs::rename(&damaged, dir.join("volume.json.damaged")) {
            // It is not there at all.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            renamed => renamed.ok()?,
        }
        record.save(dir).ok()?;
        Some(record)
    }

    pub(super) fn save(&self, dir: &Path) -> Result<()> {
        // First, so that a spare is never older than the record.
        let spare = dir.join(SPARE);
        match std::fs::remove_file(&spare) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            removed => removed.map_err(EngineError::io("remove", &spare))?,
        }
        self.write(&dir.join("volume.json"))?;
        match self.needs_spare() {
            true => self.write(&spare),
            false => Ok(()),
        }
    }

    pub(super) fn write(&self, path: &Path) -> Result<()> {
        let record = Self {
            version: 1,
            ..self.clone()
        };
        let bytes = serde_json::to_vec(&record).map_err(|source| EngineError::Record {
            path: path.to_owned(),
            source,
        })?;
        write_atomically(path, &bytes, true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_record_of_a_replicated_volume_is_restored_from_its_spare() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("data");
        std::fs::create_dir(&dir).unwrap();
        let damage = || std::fs::write(dir.join("volume.json"), "{").unwrap();
        let mut record = VolumeRecord {
            name: "data".into(),
            copied: "v1".into(),
            ..VolumeRecord::default()
        };
        // As an earlier release wrote it.
        record.write(&dir.join("volume.json")).unwrap();
        VolumeRecord::load(&dir).unwrap();
        damage();
        assert_eq!(VolumeRecord::load(&dir).unwrap().copied, "v1");
        assert_eq!(
            VolumeRecord::read(&dir.join("volume.json")).unwrap().copied,
            "v1"
        );
        // A volume that was set aside must not become the replicated one again.
        record.copied.clear();
        record.save(&dir).unwrap();
        damage();
        assert!(VolumeRecord::load(&dir).is_err());
    }
}
