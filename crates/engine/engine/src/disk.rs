//! Writes files so that a crash leaves the old or the new content, and reads them again.

use std::path::Path;

use serde::Serialize;
use skep_files::Durability;

use crate::background::blocking_in_place;
use crate::error::{EngineError, Result};

pub(crate) fn load_json<T: serde::de::DeserializeOwned>(path: &Path) -> Result<T> {
    let bytes = std::fs::read(path).map_err(EngineError::io("read", path))?;
    serde_json::from_slice(&bytes).map_err(|source| EngineError::Record {
        path: path.to_owned(),
        source,
    })
}

/// Writes a temporary file and renames it, so that readers see either the old or the new content.
pub(crate) fn save_json<T: Serialize>(path: &Path, value: &T, sync: bool) -> Result<()> {
    let bytes = serde_json::to_vec(value).map_err(|source| EngineError::Record {
        path: path.to_owned(),
        source,
    })?;
    write_atomically(path, &bytes, sync)
}

/// With `sync`, content and name are on the disk when this returns, so that a power loss leaves either
/// the old or the new file. A file that did not exist before may be lost together with its new
/// directory. Readers treat that as an object that was never created. Only root may read it: variables of containers and
/// options of volumes have passwords in them.
pub(crate) fn write_atomically(path: &Path, bytes: &[u8], sync: bool) -> Result<()> {
    let durability = match sync {
        false => Durability::Cached,
        true if path.exists() => Durability::Full,
        true => Durability::Content,
    };
    blocking_in_place(|| skep_files::replace(path, bytes, 0o600, durability))
        .map_err(EngineError::io("write", path))
}
