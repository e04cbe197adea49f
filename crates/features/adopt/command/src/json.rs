//! Reads the answers of both engines, whose fields differ from release to release.

use serde_json::Value;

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
