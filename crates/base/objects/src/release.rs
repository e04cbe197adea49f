//! The API's types for releases of stacks: what the routes below `/stacks` take and return.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// How long a release may make no progress, unless it has a timeout of its own.
pub const PROGRESS_TIMEOUT_SECONDS: u32 = 300;

/// What a service waits for, by the full names of other services.
pub type Dependencies = BTreeMap<String, Condition>;

/// A condition of `depends_on`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Condition {
    /// A task runs.
    Started,
    /// All tasks run, and are healthy if they have a health check.
    Healthy,
    /// All tasks have exited with 0.
    Completed,
}

/// The body of `POST /stacks/{name}/releases` and `/check`.
#[expect(missing_debug_implementations, reason = "it has secrets")]
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ReleaseRequest {
    pub options: Options,
    /// Each after those that it depends on.
    pub services: Vec<ServiceRequest>,
    /// For `/check` only: the bodies with which the client will create networks, secrets and configs.
    pub networks: Vec<Value>,
    pub secrets: Vec<Value>,
    pub configs: Vec<Value>,
}

#[expect(missing_debug_implementations, reason = "it has secrets")]
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ServiceRequest {
    /// The body and the headers of `POST /services/create`.
    pub spec: Value,
    pub headers: BTreeMap<String, String>,
    /// `None` keeps those of the last release.
    pub depends_on: Option<Dependencies>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Options {
    /// Chosen by the client. A repeated request returns the release of the first one.
    pub request_id: String,
    pub description: String,
    /// Removes the services that the request does not have.
    pub prune: bool,
    /// Rolls back if the release fails.
    pub atomic: bool,
    /// For the whole release.
    pub timeout_seconds: Option<u32>,
}

/// The body of `POST /stacks/{name}/rollback`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RollbackRequest {
    pub request_id: String,
    /// By default the last good release.
    pub release: Option<u64>,
    pub timeout_seconds: Option<u32>,
}

/// The answer to a release, a check or a rollback.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Accepted {
    pub number: u64,
    pub warnings: Vec<String>,
}

/// `GET /stacks/{name}/releases` lists these, the newest first. Times are seconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Release {
    pub number: u64,
    pub state: State,
    pub description: String,
    pub created: i64,
    pub finished: Option<i64>,
    /// The services whose specs it has changed, created or removed.
    pub changed: Vec<String>,
    /// All hooks have succeeded, and all services have their new specs.
    pub is_applied: bool,
    /// Lines are only appended.
    pub log: Vec<String>,
    /// Why it has not succeeded: the service and the cause, and then the task's last lines.
    pub error: String,
    /// The release that has undone it.
    pub rolled_back_by: Option<u64>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    #[default]
    Running,
    Succeeded,
    Failed,
    /// A newer release was submitted before it had ended.
    Superseded,
}

impl Condition {
    /// Completes "waiting for the service".
    #[must_use]
    pub fn goal(self) -> &'static str {
        match self {
            Self::Started => "to start",
            Self::Healthy => "to be healthy",
            Self::Completed => "to complete",
        }
    }
}
