//! The API's types for releases of stacks: what the routes below `/stacks` take and return.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::automation::Trigger;
use crate::stack::Stack;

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
    /// `None` for a change of only some services, such as a secret's rotation.
    pub stack: Option<StackRequest>,
}

/// What a deployment has besides its services.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StackRequest {
    /// As the survey has returned it.
    pub record: Stack,
    /// The stack files as they are written, without the values of their variables.
    pub source: String,
    /// The ids of all secrets and configs of the file, also of those that no container mounts.
    pub objects: BTreeSet<String>,
    /// Those of them that the client has created for this release. They are removed if it is undone.
    pub created: BTreeSet<String>,
}

/// The source may have the content of secrets.
impl std::fmt::Debug for StackRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.record.fmt(f)
    }
}

/// Who has asked for a release, and why, as the client says it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Origin {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub user: String,
    /// Ends with `-dirty` if tracked files differ from it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub commit: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub message: String,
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
    pub origin: Origin,
    /// It is refused with status 409 while another release runs, instead of superseding that.
    pub queue: bool,
    /// Its result is sent to the alert channels.
    pub notify: bool,
    /// Makes a new stack a preview, which is removed so long after its last deployment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_seconds: Option<u32>,
    #[serde(skip_serializing_if = "Trigger::is_user")]
    pub trigger: Trigger,
}

/// The body of `POST /stacks/{name}/rollback`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RollbackRequest {
    pub request_id: String,
    /// By default the last good release.
    pub release: Option<u64>,
    pub timeout_seconds: Option<u32>,
    pub origin: Origin,
    pub notify: bool,
    /// The stack keeps the current versions of its secrets.
    pub keep_secrets: bool,
    /// The volumes return to the backups that were made before the releases that are undone.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub data: bool,
}

/// The answer to a release, a check or a rollback.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Accepted {
    /// 0 for a commit that changes nothing, and so makes no release.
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
    /// Of tasks that run without the project files that it has deployed, and of the volumes of a failed rollback.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The release that has undone it.
    pub rolled_back_by: Option<u64>,
    #[serde(flatten)]
    pub origin: Origin,
}

impl Release {
    /// `release 4 by USER (COMMIT, "MESSAGE")`, with the parts that it has.
    #[must_use]
    pub fn title(&self) -> String {
        let Origin {
            user,
            commit,
            message,
        } = &self.origin;
        let mut title = format!("release {}", self.number);
        if !user.is_empty() {
            title += &format!(" by {user}");
        }
        let mut details = Vec::from_iter((!commit.is_empty()).then(|| commit.clone()));
        details.extend((!message.is_empty()).then(|| format!("{message:?}")));
        if !details.is_empty() {
            title += &format!(" ({})", details.join(", "));
        }
        title.replace(char::is_control, " ")
    }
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
