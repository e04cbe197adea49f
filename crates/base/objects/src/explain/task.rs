//! Why a task failed.

use super::{between, placement, size};
use crate::swarmkit::{Task, task_status::RuntimeStatus};

/// The message of a task whose container the kernel killed for exceeding its memory limit. Docker has no field
/// for this.
pub const OUT_OF_MEMORY: &str = "out of memory";
/// The error of a task whose node no longer meets its constraints, in Docker's words.
pub const CONSTRAINTS_UNMET: &str = "assigned node no longer meets constraints";

/// What is known of a failure.
#[derive(Debug, Clone, Copy, Default)]
pub struct TaskFailure<'a> {
    /// Docker's text.
    pub err: &'a str,
    /// The text beside the state.
    pub message: &'a str,
    pub exit_code: i32,
    /// The task's memory limit, in bytes.
    pub memory_limit: i64,
    pub reserved_memory: i64,
    pub reserved_nano_cpus: i64,
    /// What the service asks of nodes.
    pub constraints: &'a [String],
}

impl<'a> TaskFailure<'a> {
    /// What is known of a task of the store.
    pub fn of(task: &'a Task) -> Self {
        let status = task.status.as_ref();
        let exit_code = status.and_then(|status| match status.runtime_status.as_ref()? {
            RuntimeStatus::Container(container) => Some(container.exit_code),
        });
        let spec = task.spec.as_ref();
        let resources = spec.and_then(|spec| spec.resources.as_ref());
        let limits = resources.and_then(|resources| resources.limits.as_ref());
        let reserved = resources.and_then(|resources| resources.reservations.as_ref());
        let placement = spec.and_then(|spec| spec.placement.as_ref());
        Self {
            err: status.map_or("", |status| status.err.as_str()),
            message: status.map_or("", |status| status.message.as_str()),
            exit_code: exit_code.unwrap_or_default(),
            memory_limit: limits.map_or(0, |limits| limits.memory_bytes),
            reserved_memory: reserved.map_or(0, |reserved| reserved.memory_bytes),
            reserved_nano_cpus: reserved.map_or(0, |reserved| reserved.nano_cpus),
            constraints: placement.map_or(&[][..], |placement| &placement.constraints),
        }
    }

    /// The reason, as it follows after the task's name; empty where nothing has failed. Parts of commands and
    /// settings are between backticks.
    pub fn why(&self) -> String {
        if let Some(text) = self.err.strip_prefix("task: non-zero exit") {
            let cause = text.split_once("): ").map(|(_, cause)| cause);
            return self.exit(cause);
        }
        if self.err.is_empty() {
            return match self.exit_code {
                0 => String::new(),
                _ => self.exit(None),
            };
        }
        let known = placement::explain(self).or_else(|| known(self.err));
        known.unwrap_or_else(|| self.err.to_owned())
    }

    /// Why a container exited, by its exit code.
    fn exit(&self, cause: Option<&str>) -> String {
        if let Some(cause) = cause {
            return known(cause)
                .unwrap_or_else(|| format!("ended with exit code {}: {cause}", self.exit_code));
        }
        let killed = match (self.message == OUT_OF_MEMORY, self.memory_limit) {
            (true, 0) => "was killed: its node had no memory left".to_owned(),
            (true, limit) => format!(
                "was killed: it exceeded its memory limit of {}",
                size(limit)
            ),
            (false, 0) => "was killed (exit code 137)".to_owned(),
            (false, limit) => format!(
                "was killed, most likely for exceeding its memory limit of {}",
                size(limit)
            ),
        };
        match self.exit_code {
            137 => killed,
            126 => "ended with exit code 126: a program is not executable".to_owned(),
            127 => "ended with exit code 127: a program was not found".to_owned(),
            134 => "crashed (exit code 134: aborted)".to_owned(),
            139 => "crashed (exit code 139: segmentation fault)".to_owned(),
            143 => "was stopped by a signal (exit code 143)".to_owned(),
            code => format!("ended with exit code {code}"),
        }
    }
}

/// Rewords the engines' error texts, which have needless detail and lack what users want to know.
fn known(text: &str) -> Option<String> {
    if text.contains("unhealthy container") {
        return Some("was stopped: its health check failed".to_owned());
    }
    if let Some(image) = text.strip_prefix("No such image: ") {
        return Some(match image.split_once(' ') {
            Some((image, reason)) => format!("the image `{image}` cannot be pulled {reason}"),
            None => format!("the image `{image}` was not found, or its registry requires a login"),
        });
    }
    if let Some((_, platforms)) = text.split_once("exec format error: ") {
        return Some(format!("cannot run on its node: {platforms}"));
    }
    if let Some((_, path)) = text.split_once("bind source path does not exist: ") {
        return Some(format!("its node has no folder `{path}`"));
    }
    if text.contains("port is already allocated") {
        let port = between(text, "Bind for ", " failed")?.rsplit(':').next()?;
        return Some(format!("port {port} of its node is taken"));
    }
    if let Some(program) = between(text, "exec: \"", "\"") {
        let why = match text {
            _ if text.contains("permission denied") => "is not executable",
            _ if text.contains("not found") || text.contains("no such file") => {
                "is not in its image"
            }
            _ if text.contains("exec format error") => "is made for a different CPU architecture",
            _ => return None,
        };
        return Some(format!("the program `{program}` {why}"));
    }
    match text {
        "container was removed" => Some("its container was removed on its node".to_owned()),
        CONSTRAINTS_UNMET => Some("its node no longer meets its constraints".to_owned()),
        _ => None,
    }
}
