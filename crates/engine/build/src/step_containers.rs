//! Containers of `RUN` that users can inspect. The directory of a step names its container, so that the next daemon
//! removes what a killed one left.

use std::path::Path;

use skep_engine::{Engine, RemoveOptions};

use crate::BuildError;

/// The file in the directory of a step.
const CONTAINER_ID: &str = "container";

/// Notes which container a step has.
pub(crate) fn save_id(step: &Path, id: &str) -> Result<(), BuildError> {
    let path = step.join(CONTAINER_ID);
    std::fs::write(&path, id).map_err(BuildError::io("write", path))
}

/// Removes containers of steps that a killed daemon left. `scratch` has the directories of steps.
pub(crate) async fn remove_leftover(engine: &Engine, scratch: &Path) {
    for step in std::fs::read_dir(scratch).into_iter().flatten().flatten() {
        if let Ok(id) = std::fs::read_to_string(step.path().join(CONTAINER_ID)) {
            remove(engine, &id).await;
        }
    }
}

pub(crate) async fn remove(engine: &Engine, id: &str) {
    let options = RemoveOptions {
        force: true,
        volumes: true,
        ..RemoveOptions::default()
    };
    if let Err(error) = engine.remove(id, options).await {
        tracing::warn!(container.id = %id, %error, "removing the container of a build step failed");
    }
}
