//! Refuses new mistakes in `skep.*` labels, in the requests that create or update an object.

use serde::Serialize;
use serde_json::Value;
use skep_objects::labels::{Kind, mistakes};

use super::error::{ApiError, Result};

/// For the body of a creation.
pub fn new(kind: Kind, spec: &impl Serialize) -> Result<()> {
    update(kind, spec, &Value::Null)
}

/// For the body of an update. `current` is the stored spec in the same form.
pub fn update(kind: Kind, spec: &impl Serialize, current: &impl Serialize) -> Result<()> {
    let spec = serde_json::to_value(spec).unwrap_or_default();
    let current = serde_json::to_value(current).unwrap_or_default();
    let added = mistakes::added(kind, &spec, &current);
    if added.is_empty() {
        return Ok(());
    }
    Err(ApiError::invalid(added.join("; ")))
}
