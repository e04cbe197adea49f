//! What another engine had, as this one keeps it: the records of containers, volumes and networks that move in.
//!
//! Each type takes what the other engine says, and gives [`RecordFile`]s. Whoever moves writes them while no daemon runs,
//! beside the data that they are about; the next daemon finds everything as if it had made it.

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
