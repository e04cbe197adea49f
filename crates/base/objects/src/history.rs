//! Past failures of services, outages of nodes and elections. Times are seconds since 1970.

use serde::{Deserialize, Serialize};

/// An element of `GET /services/{id}/failures`: failures of tasks in a row, with one cause.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Failure {
    pub first: i64,
    pub last: i64,
    pub count: u64,
    pub cause: String,
    /// The id of the first task, the host name of its node, and its last lines.
    pub task: String,
    pub node: String,
    pub output: String,
}

/// An element of `GET /history`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NodeEvent {
    pub time: i64,
    /// The host name.
    pub node: String,
    /// `down`, `ready` or `elected`.
    pub event: String,
}
