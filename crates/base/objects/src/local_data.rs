//! The local data of services: the labels that describe it, and the API for moving it.

use std::path::Path;

use serde::{Deserialize, Serialize};

/// The value of `skep.lost-after` with which a task never starts without its data.
pub const NEVER: &str = "never";

/// Paths that every host has for itself.
const SYSTEM_PATHS: [&str; 12] = [
    "/dev",
    "/etc/hosts",
    "/etc/localtime",
    "/etc/resolv.conf",
    "/etc/timezone",
    "/lib/modules",
    "/proc",
    "/run",
    "/sys",
    "/var/lib/docker",
    "/var/log",
    "/var/run",
];

/// The body of `POST /services/{id}/move`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct MoveRequest {
    /// The target's id or host name.
    pub node: String,
    /// Required if the service has data on several nodes.
    pub slot: Option<u64>,
    /// The tasks use whatever data the target has.
    pub no_copy: bool,
}

/// An item of the answer of `GET /services/{id}/data`: where one slot has one volume or directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SlotData {
    pub slot: u64,
    /// A volume's name, or an absolute path.
    pub source: String,
    #[serde(rename = "NodeID")]
    pub node_id: String,
    pub hostname: String,
    /// Host names of the nodes with data that the slot has started without.
    pub left_on: Vec<String>,
    /// The progress or failure of a move, as a sentence. Empty without one.
    pub move_status: String,
    /// The move is impossible, or has failed repeatedly.
    pub move_failed: bool,
}

/// Whether a bind mount of this path may have a service's data, unlike a socket or a device.
#[must_use]
pub fn is_data_path(path: &str) -> bool {
    let is_system = SYSTEM_PATHS
        .iter()
        .any(|it| Path::new(path).starts_with(it));
    path.starts_with('/') && path != "/" && !is_system && !path.ends_with(".sock")
}

/// The volumes and paths in a value of `skep.data`: a JSON array, or a list with commas.
///
/// # Errors
/// It begins as a JSON array, and is not one of strings.
pub fn parse_sources(value: &str) -> Result<Vec<String>, serde_json::Error> {
    if value.trim_start().starts_with('[') {
        return serde_json::from_str(value);
    }
    let items = value.split(',').map(str::trim).filter(|it| !it.is_empty());
    Ok(items.map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_and_system_paths_are_not_data() {
        for path in ["/srv/db", "/runner", "/var/lib/docker-data"] {
            assert!(is_data_path(path), "{path}");
        }
        for path in [
            "/",
            "/var/run/docker.sock",
            "/dev/fuse",
            "/srv/a.sock",
            "db",
        ] {
            assert!(!is_data_path(path), "{path}");
        }
    }

    #[test]
    fn sources_are_a_list_or_an_array() {
        assert_eq!(parse_sources("a, /b,").unwrap(), ["a", "/b"]);
        assert_eq!(parse_sources(r#"["/a,b"]"#).unwrap(), ["/a,b"]);
        assert!(parse_sources("[1]").is_err());
    }
}
