//! The shapes of the specs of a stack's release.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::Value;
use skep_objects::swarmkit::ServiceSpec;

use super::Shape;
use crate::records::Protobuf;

/// Version 2 always lists the release's secrets and configs. In version 1 the list is optional.
pub const RELEASE_SPECS: &[Shape] = &[Shape {
    format: 2,
    from_previous: list_objects,
    to_previous: |_| {},
}];

#[derive(Deserialize)]
struct Specs {
    services: BTreeMap<String, Entry>,
}

#[derive(Deserialize)]
struct Entry {
    spec: Protobuf<ServiceSpec>,
}

/// A release without the list has what its containers mount.
fn list_objects(json: &mut Value) -> Result<(), String> {
    let fields = json.as_object().ok_or("it is not an object")?;
    if fields.get("objects").is_some_and(|list| !list.is_null()) {
        return Ok(());
    }
    let specs = Specs::deserialize(&*json).map_err(|error| error.to_string())?;
    let mut ids = BTreeSet::new();
    let entries = specs.services.values();
    for container in entries.filter_map(|entry| entry.spec.0.container_spec()) {
        ids.extend(container.secrets.iter().map(|secret| &*secret.secret_id));
        ids.extend(container.configs.iter().map(|config| &*config.config_id));
    }
    json["objects"] = Value::from_iter(ids);
    Ok(())
}
