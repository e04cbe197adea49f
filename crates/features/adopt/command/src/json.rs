//! Reads JSON files, and the answers of both engines, whose fields differ from release to release.

use std::io::ErrorKind;
use std::path::Path;

use serde::de::DeserializeOwned;
use serde_json::Value;
use skep_files::FileError;

use crate::error::{AdoptError, Result};

/// `None` if the file does not exist.
pub(crate) fn read_optional<T: DeserializeOwned>(path: &Path) -> Result<Option<T>> {
    let text = match std::fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        text => text.map_err(FileError::on("read", path))?,
    };
    serde_json::from_slice(&text)
        .map(Some)
        .map_err(|error| AdoptError::content(path, error))
}

pub(crate) fn each(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(crate) fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

pub(crate) fn text<'v>(value: &'v Value, key: &str) -> &'v str {
    value[key].as_str().unwrap_or_default()
}

/// An inspected container's name, without the slash.
pub(crate) fn name(container: &Value) -> &str {
    text(container, "Name").trim_start_matches('/')
}

/// The service of a task's container.
pub(crate) fn service(container: &Value) -> Option<&str> {
    container["Config"]["Labels"]["com.docker.swarm.service.name"].as_str()
}
