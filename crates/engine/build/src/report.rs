//! Reports steps to the client of a build, and to the log.

use std::time::{Instant, SystemTime};

use sha2::{Digest, Sha256};

use crate::BuildError;
use crate::notes::Notes;
use crate::plan::NodeId;
use crate::progress::{ProgressEvent, ProgressSender, StepStatus};

/// Output of one step beyond this is left out, as BuildKit does: a client that is slow must not fill the memory.
const MAX_OUTPUT_BYTES: usize = 2 << 20;

/// Sends the events of one build.
#[derive(Debug, Clone)]
pub(crate) struct Reporter {
    sender: ProgressSender,
    /// Tells steps of this build from those of others.
    build: String,
}

impl Reporter {
    pub fn new(sender: ProgressSender) -> Self {
        let build = skep_objects::ids::new_hex_id();
        Self { sender, build }
    }

    pub fn send(&self, event: ProgressEvent) {
        // The client may have gone.
        let _ = self.sender.send(event);
    }

    /// The id of a step of the plan.
    pub fn step_id(&self, node: NodeId) -> String {
        self.id(&node.to_string())
    }

    fn id(&self, name: &str) -> String {
        let digest = Sha256::digest(format!("{}{name}", self.build));
        format!("sha256:{}", hex::encode(digest))
    }

    /// Reports that a step begins. `phase` is its kind, for the log.
    pub fn begin(
        &self,
        id: String,
        phase: &'static str,
        name: &str,
        inputs: Vec<String>,
    ) -> StepReport {
        let status = StepStatus {
            id,
            inputs,
            name: name.to_owned(),
            started: Some(SystemTime::now()),
            ..StepStatus::default()
        };
        self.send(ProgressEvent::Step(status.clone()));
        StepReport {
            reporter: self.clone(),
            phase,
            started_at: Instant::now(),
            status,
            output_bytes: 0,
            is_finished: false,
        }
    }

    /// Each note is a step of its own: that is what clients show everywhere.
    pub fn notes(&self, notes: &Notes) {
        for line in notes.lines() {
            // Nothing can fail here.
            let title = format!("[internal] {line}");
            let _ = self.internal("note", &title).finish(Ok(()));
        }
    }

    /// The same for a step that is not in a Dockerfile.
    pub fn internal(&self, phase: &'static str, name: &str) -> StepReport {
        self.begin(self.id(name), phase, name, Vec::new())
    }
}

/// A step that has begun. If it is dropped, it was cancelled.
#[derive(Debug)]
pub(crate) struct StepReport {
    reporter: Reporter,
    phase: &'static str,
    started_at: Instant,
    status: StepStatus,
    output_bytes: usize,
    is_finished: bool,
}

impl StepReport {
    pub fn id(&self) -> &str {
        &self.status.id
    }

    pub fn output(&mut self, stream: u8, mut bytes: Vec<u8>) {
        let left = MAX_OUTPUT_BYTES.saturating_sub(self.output_bytes);
        if left == 0 {
            return;
        }
        self.output_bytes += bytes.len();
        if bytes.len() > left {
            bytes.truncate(left);
            bytes.extend_from_slice(b"\n[output clipped, log limit 2MiB reached]\n");
        }
        self.reporter.send(ProgressEvent::Output {
            step: self.status.id.clone(),
            stream,
            bytes,
        });
    }

    /// A part with its own progress counter.
    pub fn amount(
        &self,
        name: &str,
        (current, total): (u64, u64),
        started: SystemTime,
        is_done: bool,
    ) {
        self.reporter.send(ProgressEvent::Amount {
            step: self.status.id.clone(),
            name: name.to_owned(),
            current,
            total,
            started,
            completed: is_done.then(SystemTime::now),
        });
    }

    /// A part that has no amount, and is done.
    pub fn part(&self, name: &str) {
        self.amount(name, (0, 0), SystemTime::now(), true);
    }

    /// The cache had it.
    pub fn cached(mut self) {
        self.status.cached = true;
        self.end("");
    }

    pub fn finish<T>(mut self, result: Result<T, BuildError>) -> Result<T, BuildError> {
        match &result {
            Ok(_) => self.end(""),
            Err(error) => self.end(&error.to_string()),
        }
        result
    }

    fn end(&mut self, error: &str) {
        self.is_finished = true;
        self.status.completed = Some(SystemTime::now());
        error.clone_into(&mut self.status.error);
        tracing::debug!(
            phase = self.phase,
            step = place_in_stage(&self.status.name),
            is_cached = self.status.cached,
            duration = ?self.started_at.elapsed(),
            "build step ended"
        );
        self.reporter.send(ProgressEvent::Step(self.status.clone()));
    }
}

/// `build 2/4` of `[build 2/4] RUN make`. What follows may quote secrets, which are not for the log.
fn place_in_stage(name: &str) -> Option<&str> {
    name.strip_prefix('[')?.split(']').next()
}

impl Drop for StepReport {
    fn drop(&mut self) {
        if !self.is_finished {
            self.end("context canceled");
        }
    }
}
