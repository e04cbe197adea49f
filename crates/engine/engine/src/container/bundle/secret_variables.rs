//! Fills in the variables that refer to secrets. The values are only in the bundle, never in the container's record.

use std::path::Path;

use serde_json::Value;
use skep_objects::secret_variables::{self, PREFIX};
use skep_runtime::shim::spec::files::CONFIG;

use crate::container::files::memory_files::is_memory;
use crate::error::{EngineError, Result};
use crate::interface::InMemoryFile;

/// Replaces the references in an OCI configuration that is to be written into `bundle`.
pub(super) fn fill_in(spec: &mut Value, secrets: &[InMemoryFile], bundle: &Path) -> Result<()> {
    if !secrets.is_empty() && !is_memory(bundle)? {
        return Err(EngineError::invalid(
            "secret variables need an exec root on a tmpfs, so that they reach no disk",
        ));
    }
    for entry in spec["process"]["env"].as_array_mut().into_iter().flatten() {
        if let Some((variable, name)) = entry.as_str().and_then(secret_variables::split)
            && let Some(secret) = secrets
                .iter()
                .find(|it| it.path.strip_prefix(PREFIX) == Some(name))
        {
            let value = secret_variables::value(&secret.bytes).map_err(|why| {
                EngineError::invalid(format!("secret {name} cannot be a variable: {why}"))
            })?;
            *entry = format!("{variable}={value}").into();
        }
    }
    Ok(())
}

/// Gives an exec or a health check the values that the container was started with, also after a restart of the daemon.
pub(in crate::container) fn inherit(env: &mut [String], bundle: &Path) -> Result<()> {
    if env.iter().all(|it| secret_variables::split(it).is_none()) {
        return Ok(());
    }
    let path = bundle.join(CONFIG);
    let text = std::fs::read(&path).map_err(EngineError::io("read", &path))?;
    let spec: Value =
        serde_json::from_slice(&text).map_err(|source| EngineError::Record { path, source })?;
    for entry in env {
        let mut started = spec["process"]["env"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str);
        if let Some((variable, _)) = secret_variables::split(entry)
            && let Some(filled) = started.find(|it| it.split('=').next() == Some(variable))
        {
            filled.clone_into(entry);
        }
    }
    Ok(())
}
