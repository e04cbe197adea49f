//! Snapshots: what steps wrote.

use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use skep_image::LayerMeasure;

use super::record::{Record, bytes_below};
use crate::BuildError;

/// The layer that a step wrote. It stays on disk while this value is held.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub id: String,
    dir: PathBuf,
    record: Mutex<Record>,
}

const RECORD: &str = "record.json";

impl Snapshot {
    /// Gives the directory `dir`, which is of the builder's scratch, its place.
    pub fn keep(dir: &Path, root: &Path, id: String, record: Record) -> Result<Self, BuildError> {
        record.save(&dir.join(RECORD))?;
        let place = root.join(&id);
        std::fs::rename(dir, &place).map_err(BuildError::io("rename", dir))?;
        Ok(Self {
            id,
            dir: place,
            record: Mutex::new(record),
        })
    }

    pub fn load(dir: PathBuf) -> Option<Self> {
        let record = Record::load(&dir.join(RECORD))?;
        Some(Self {
            id: dir.file_name()?.to_str()?.to_owned(),
            record: Mutex::new(record),
            dir,
        })
    }

    /// What was written, as an overlayfs layer.
    pub fn diff(&self) -> PathBuf {
        self.dir.join("diff")
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    pub fn record(&self) -> Record {
        self.record.lock().clone()
    }

    /// Changes the record. It is persisted later, if at all: losing it only affects the order of removal.
    pub fn change(&self, change: impl FnOnce(&mut Record)) {
        let mut record = self.record.lock();
        change(&mut record);
        if let Err(error) = record.save(&self.dir.join(RECORD)) {
            tracing::debug!(%error, "record of the build cache cannot be written");
        }
    }

    /// Digest and size of the layer. Blocks: the first time all of it is read.
    pub fn measure(&self) -> Result<LayerMeasure, BuildError> {
        if let Some(known) = self.record().measure {
            return Ok(known.into());
        }
        let measure = LayerMeasure::of(&self.diff())?;
        self.change(|record| record.measure = Some(measure.clone().into()));
        Ok(measure)
    }

    /// Bytes on the disk. Blocks: the first time all of it is looked at.
    pub fn bytes(&self) -> u64 {
        if let Some(known) = self.record().bytes {
            return known;
        }
        let bytes = bytes_below(&self.diff());
        self.change(|record| record.bytes = Some(bytes));
        bytes
    }
}
