//! Converts another engine's containers, volumes and networks to this engine's records, for a migration.
//!
//! Each type takes the other engine's description and produces [`RecordFile`]s. The migration writes them next to their
//! data while no daemon runs; the next daemon finds everything as if it had created it.

mod container;
mod network;
mod volume;

use std::path::PathBuf;

use serde::Serialize;

use crate::error::{EngineError, Result};

pub use container::{AdoptedContainer, AdoptedMount, AdoptedState};
pub use network::AdoptedNetwork;
pub use volume::AdoptedVolume;

/// A file of the engine's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordFile {
    /// Below the data root.
    pub path: PathBuf,
    pub text: String,
}

impl RecordFile {
    fn of(path: PathBuf, record: &impl Serialize) -> Result<Self> {
        match serde_json::to_string(record) {
            Ok(text) => Ok(Self { path, text }),
            Err(source) => Err(EngineError::Record { path, source }),
        }
    }
}
