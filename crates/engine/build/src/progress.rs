//! What the client of a build receives while it runs.

use std::time::SystemTime;

use tokio::sync::mpsc;

use crate::error::SourceLines;

/// Where the events of a build go. A client that has gone is noticed by the build's owner, not here.
pub type ProgressSender = mpsc::UnboundedSender<ProgressEvent>;

#[derive(Debug, Clone)]
pub enum ProgressEvent {
    /// Every instruction of the Dockerfile that counts, in order, with the id of the step that does it.
    /// Without one it changes only how the image is run.
    Instructions(Vec<(String, Option<String>)>),
    /// A step is known, has begun, or has ended. The last event of a step counts.
    Step(StepStatus),
    Output {
        step: String,
        /// 1 for standard output, 2 for standard error.
        stream: u8,
        bytes: Vec<u8>,
    },
    /// Part of a step with its own progress counter: a layer that is pulled, files that are sent.
    Amount {
        step: String,
        /// What it is, as users see it.
        name: String,
        /// Bytes or files done.
        current: u64,
        /// Of how many; 0 if that is not known.
        total: u64,
        started: SystemTime,
        completed: Option<SystemTime>,
    },
    /// A warning about the Dockerfile.
    Warning {
        step: String,
        message: String,
        detail: Vec<String>,
        /// The address of a page about it; may be empty.
        page: String,
        source: SourceLines,
    },
}

/// What is known of a step.
#[derive(Debug, Clone, Default)]
pub struct StepStatus {
    /// `sha256:` and 64 hexadecimal digits, unique in the build.
    pub id: String,
    /// Ids of the steps that it builds on.
    pub inputs: Vec<String>,
    /// As BuildKit names it: `[build 2/4] RUN make`, `[internal] load build context`.
    pub name: String,
    pub started: Option<SystemTime>,
    pub completed: Option<SystemTime>,
    /// Whether its result was in the cache.
    pub cached: bool,
    /// Why it failed; empty if it did not.
    pub error: String,
}
