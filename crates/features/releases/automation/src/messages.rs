//! What a manager's API sends to the leader.

use serde::{Deserialize, Serialize};
use skep_objects::automation::GitSource;

#[derive(Debug, Serialize, Deserialize)]
pub struct Request {
    pub stack: String,
    pub action: Action,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Action {
    /// Returns the `Automation`. If its activity has this revision, it waits some seconds for a change.
    Status {
        after: Option<u64>,
    },
    /// Returns `SyncAccepted`.
    Connect(Box<GitSource>),
    /// Returns whether the stack has followed Git.
    Disconnect,
    /// Returns `SyncAccepted`.
    Sync,
    /// Brings the next check forward.
    Check,
    Pause,
    Resume,
    /// Returns the public key.
    Key,
    /// Returns the secret.
    WebhookSecret {
        rotate: bool,
    },
}
