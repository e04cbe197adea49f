//! What deploys or removes a stack without a user: its Git branch, its followed images, and its expiry.

pub mod follow;
mod git_url;

use serde::{Deserialize, Serialize};

pub use self::git_url::{GitUrl, Transport};

/// The dashboard adds it to each request of a key with the role `deployer`. It has the key's name in hexadecimal.
pub const DEPLOYER_HEADER: &str = "x-skep-deployer";
/// The headers with which GitHub, Gitea and GitLab prove that they know a webhook's secret.
pub const WEBHOOK_HEADERS: [&str; 3] =
    ["x-hub-signature-256", "x-gitea-signature", "x-gitlab-token"];
/// The lines of a deployment's output that are stored with its commit begin with this.
pub const WARNING_PREFIX: &str = "WARNING: ";
/// The line before the output of each build has this, and the image's name.
pub const BUILD_TITLE: &str = "Building image ";
/// The length of a commit's id in releases and messages.
const SHORT_ID_LENGTH: usize = 12;

/// `GET /stacks/{name}/automation`. Times are seconds since 1970.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Automation {
    /// Why nothing is deployed automatically.
    pub paused: Option<String>,
    pub git: Option<GitStatus>,
    pub images: Vec<FollowedImage>,
    /// When a preview is removed.
    pub expires: Option<i64>,
}

/// The body of `PUT /stacks/{name}/git`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct GitSource {
    /// `URL#BRANCH:DIRECTORY`.
    pub address: String,
    /// The name of the secret with the token or the SSH key.
    pub secret: String,
    /// The SSH server's key, as its type and its Base64 text.
    pub host_key: String,
    pub compose_files: Vec<String>,
    pub env_files: Vec<String>,
    pub profiles: Vec<String>,
    /// Empty for `auto`.
    pub dialect: String,
    pub prune: bool,
    pub notify: bool,
    pub timeout_seconds: Option<u32>,
    pub expires_seconds: Option<u32>,
}

/// The answer to `PUT /stacks/{name}/git` and `POST /stacks/{name}/sync`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SyncAccepted {
    /// The request has its result when an attempt or a failed check has at least this number.
    pub sync: u64,
    pub warnings: Vec<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct GitStatus {
    pub source: GitSource,
    pub attempt: Option<Attempt>,
    #[serde(flatten)]
    pub activity: Activity,
}

/// What only the leader knows, so that a check writes nothing to the store.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Activity {
    /// Changes with each change of the status. `?after=REVISION` waits for that.
    pub revision: u64,
    pub check: Option<Check>,
    /// The id of the commit that is being fetched, built or released.
    pub deploying: Option<String>,
    /// Tells the logs of two deployments apart.
    pub log_id: String,
    /// How many lines have been dropped from the beginning of the log.
    pub dropped_lines: usize,
    /// The output of the current or last deployment.
    pub log: Vec<String>,
}

/// The last request to the Git server.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Check {
    pub time: i64,
    /// The number of the last `stack sync` before it.
    pub sync: u64,
    /// Empty if it has succeeded.
    pub error: String,
    pub failing_since: Option<i64>,
}

/// The last commit that has led to a result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Attempt {
    pub commit: Commit,
    /// The number of the last `stack sync` before it.
    pub sync: u64,
    pub outcome: Outcome,
    pub release: Option<u64>,
    pub error: String,
    /// Nobody watches the output of a push.
    pub warnings: Vec<String>,
    /// The end of its log, if it has failed before its release.
    pub output: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// Its release has not ended.
    Releasing,
    Deployed,
    /// It has made no release.
    Unchanged,
    Failed,
    /// A user's release has replaced its release.
    Superseded,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Commit {
    pub id: String,
    pub author: String,
    pub subject: String,
}

/// What has caused a release.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Trigger {
    #[default]
    User,
    /// The branch that the stack follows, and the number of the last `stack sync`.
    Commit { commit: Commit, sync: u64 },
    /// The label `skep.follow`.
    FollowedImage,
}

/// A service with the label `skep.follow`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct FollowedImage {
    pub service: String,
    /// The label's value.
    pub rule: String,
    /// In words: that it is up to date, which image waits until when, or what has failed.
    pub state: String,
}

impl Commit {
    #[must_use]
    pub fn short_id(&self) -> &str {
        self.id.get(..SHORT_ID_LENGTH).unwrap_or(&self.id)
    }
}

impl Trigger {
    #[must_use]
    pub fn is_user(&self) -> bool {
        *self == Self::User
    }
}
