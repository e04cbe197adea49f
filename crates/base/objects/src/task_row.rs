//! A compact summary of a task, for views of a whole swarm.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use prost_types::Timestamp;
use serde::{Deserialize, Serialize};

use crate::api::encode::parse_time;
use crate::api::service::TaskSpec;
use crate::api::task as api;
use crate::explain::TaskFailure;
use crate::swarmkit::{Task, TaskState, task_status::RuntimeStatus};

/// A task in a few words. Times are milliseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TaskRow {
    pub id: String,
    pub service: String,
    pub node: String,
    pub slot: u64,
    pub state: String,
    pub desired: String,
    pub at: i64,
    pub created: i64,
    pub err: String,
    pub message: String,
    /// What failed, in words ([`TaskFailure::why`]).
    pub why: String,
    pub container: String,
    pub exit: i32,
    /// Equal for tasks of the same version of their service.
    pub version: String,
    /// The run of a job that it belongs to.
    pub iteration: u64,
    /// How an operator ends its wait for a node that is down, if a drain may not. Only a manager knows that.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub way_out: String,
}

impl TaskRow {
    /// A task of the store.
    pub fn of(task: &Task) -> Self {
        let status = task.status.as_ref();
        let container = status.and_then(|status| match status.runtime_status.as_ref()? {
            RuntimeStatus::Container(container) => Some(container),
        });
        let meta = task.meta.as_ref();
        Self {
            id: task.id.clone(),
            service: task.service_id.to_string(),
            node: task.node_id.to_string(),
            slot: task.slot,
            state: status
                .map_or(TaskState::New, |s| s.state())
                .name()
                .to_owned(),
            desired: task.desired_state().name().to_owned(),
            at: millis(status.and_then(|status| status.timestamp.as_ref())),
            created: millis(meta.and_then(|meta| meta.created_at.as_ref())),
            err: status
                .map(|status| status.err.to_string())
                .unwrap_or_default(),
            message: status
                .map(|status| status.message.to_string())
                .unwrap_or_default(),
            why: TaskFailure::of(task).why(),
            container: container
                .map(|c| c.container_id.clone())
                .unwrap_or_default(),
            exit: container.map_or(0, |container| container.exit_code),
            version: task
                .spec_version
                .as_ref()
                .map(|version| version.index.to_string())
                .unwrap_or_default(),
            way_out: String::new(),
            iteration: task.job_iteration.as_ref().map_or(0, |it| it.index),
        }
    }

    /// A task from the API response of any engine.
    pub fn of_api(task: &api::Task) -> Self {
        let status = &task.status;
        let container = status.container_status.as_ref();
        let exit = container.map_or(0, |container| container.exit_code);
        let resources = task.spec.resources.as_ref();
        let limits = resources.and_then(|resources| resources.limits.as_ref());
        let reserved = resources.and_then(|resources| resources.reservations.as_ref());
        let placement = task.spec.placement.as_ref();
        let failure = TaskFailure {
            err: &status.err,
            message: &status.message,
            exit_code: exit,
            memory_limit: limits.map_or(0, |limits| limits.memory_bytes),
            reserved_memory: reserved.map_or(0, |reserved| reserved.memory_bytes),
            reserved_nano_cpus: reserved.map_or(0, |reserved| reserved.nano_cpus),
            constraints: placement.map_or(&[][..], |placement| &placement.constraints),
        };
        let state = match status.state.as_str() {
            "" => "new",
            state => state,
        };
        Self {
            id: task.id.clone(),
            service: task.service_id.clone(),
            node: task.node_id.clone(),
            slot: task.slot,
            state: state.to_owned(),
            desired: task.desired_state.clone(),
            at: millis_of(&status.timestamp),
            created: millis_of(&task.created_at),
            why: failure.why(),
            err: status.err.clone(),
            message: status.message.clone(),
            container: container
                .map(|container| container.container_id.clone())
                .unwrap_or_default(),
            exit,
            version: version_of(&task.spec),
            way_out: String::new(),
            iteration: task.job_iteration.as_ref().map_or(0, |it| it.index),
        }
    }
}

/// API responses have the spec instead of its version.
fn version_of(spec: &TaskSpec) -> String {
    let mut hasher = DefaultHasher::new();
    serde_json::to_string(spec)
        .unwrap_or_default()
        .hash(&mut hasher);
    format!("{:x}", hasher.finish())
}

fn millis(stamp: Option<&Timestamp>) -> i64 {
    stamp.map_or(0, |stamp| {
        stamp.seconds * 1000 + i64::from(stamp.nanos) / 1_000_000
    })
}

fn millis_of(time: &str) -> i64 {
    let time = parse_time(time).filter(|time| time.year() > 1);
    time.map_or(0, |time| {
        i64::try_from(time.unix_timestamp_nanos() / 1_000_000).unwrap_or(0)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::convert;
    use crate::swarmkit::{ContainerStatus, TaskStatus};

    #[test]
    fn both_ways_to_a_row_agree() {
        let mut task = Task {
            id: "t".to_owned(),
            slot: 2,
            ..Task::default()
        };
        let mut status = TaskStatus {
            timestamp: Some(Timestamp {
                seconds: 1_700_000_000,
                nanos: 5_000_000,
            }),
            err: "task: non-zero exit (3)".into(),
            runtime_status: Some(RuntimeStatus::Container(ContainerStatus {
                exit_code: 3,
                ..ContainerStatus::default()
            })),
            ..TaskStatus::default()
        };
        status.set_state(TaskState::Failed);
        task.status = Some(status);
        task.set_desired_state(TaskState::Running);
        let row = TaskRow::of(&task);
        assert_eq!(
            (row.at, row.why.as_str()),
            (1_700_000_000_005, "ended with exit code 3")
        );
        let answered = TaskRow::of_api(&convert::task::from_task(&task));
        let same = TaskRow {
            version: String::new(),
            ..answered
        };
        assert_eq!(same, row);
    }
}
