//! Replaces bind mounts of deleted sockets in the running container of a bundle, without its shim.

use std::path::{Path, PathBuf};

use super::{ShimError, ShimState, files, load_json};
use crate::container::{self, CreateError};

/// Gives the container of `bundle`, if it runs, the current file of each of `sockets` that it bind-mounts. Returns
/// the paths in the container that were replaced. Blocks.
pub fn remount_sockets(bundle: &Path, sockets: &[PathBuf]) -> Result<Vec<PathBuf>, CreateError> {
    let unreadable = |error: ShimError| CreateError::Config(error.to_string());
    let state = ShimState::load(bundle).map_err(unreadable)?;
    let Some(state) = state.filter(|state| state.started_at.is_some() && state.is_alive()) else {
        return Ok(Vec::new());
    };
    let spec = load_json(&bundle.join(files::CONFIG)).map_err(unreadable)?;
    container::remount_sockets(&spec, state.pid, || state.is_alive(), sockets)
}
