//! The record of a migrated volume. The content goes into the directory `_data` next to it.

use std::path::{Path, PathBuf};

use skep_objects::api::container::StringMap;

use super::RecordFile;
use crate::error::Result;
use crate::volume::{ANONYMOUS, VolumeRecord};

/// A volume of the local driver.
#[derive(Debug, Clone, Default)]
pub struct AdoptedVolume {
    pub name: String,
    /// As the API tells it.
    pub created: String,
    pub labels: Option<StringMap>,
    pub options: Option<StringMap>,
    /// Whether the volume is anonymous.
    pub anonymous: bool,
}

impl AdoptedVolume {
    /// An empty file beside the content, written once that is in place. Changes up to its time are the migration's.
    pub const MARKER: &str = "migrated";

    /// Where its content goes, below the data root.
    #[must_use]
    pub fn data(name: &str) -> PathBuf {
        Path::new("volumes").join(name).join("_data")
    }

    /// Its record.
    ///
    /// # Errors
    /// It cannot be written as JSON.
    pub fn record(&self) -> Result<RecordFile> {
        let mut labels = self.labels.clone();
        if self.anonymous {
            let labels = labels.get_or_insert_default();
            labels.entry(ANONYMOUS.to_owned()).or_default();
        }
        let record = VolumeRecord {
            version: 1,
            name: self.name.clone(),
            created: self.created.clone(),
            labels,
            options: self.options.clone(),
            ..VolumeRecord::default()
        };
        let folder = Path::new("volumes").join(&self.name);
        RecordFile::of(folder.join("volume.json"), &record)
    }
}
