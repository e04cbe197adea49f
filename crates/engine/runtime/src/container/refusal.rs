//! Why a container or a process in it was not started, as it is passed from one process to the next.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Refusal {
    /// For matching.
    pub kind: RefusalKind,
    /// The text, whole, as dockerd shows it where Docker has one.
    pub message: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RefusalKind {
    /// The program does not exist: exit code 127.
    ProgramNotFound,
    /// The program exists but cannot be executed: exit code 126.
    ProgramNotExecutable,
    /// Some other step of creating failed: exit code 128.
    Create,
    /// No such exec, or the process has ended.
    NotFound,
    /// Not in this state (not started, already started, paused).
    Conflict,
    /// The message made no sense.
    Invalid,
}

impl RefusalKind {
    /// The exit code which Docker records for a container that could not start so.
    pub fn exit_code(self) -> i32 {
        match self {
            Self::ProgramNotFound => 127,
            Self::ProgramNotExecutable => 126,
            Self::Create | Self::NotFound | Self::Conflict | Self::Invalid => 128,
        }
    }
}
