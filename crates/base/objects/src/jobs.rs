//! Scheduled runs and pre-deploy hooks: what the orchestrator and clients know of them.

use serde::{Deserialize, Serialize};

use crate::swarmkit::{ClusterSpec, Task, UpdateStatus};
use crate::{SCHEDULE_LABEL, SCHEDULE_LABELS_LABEL, go_bool};

/// Labels of the tool swarm-cronjob.
pub const CRONJOB_ENABLE: &str = "swarm.cronjob.enable";
pub const CRONJOB_SCHEDULE: &str = "swarm.cronjob.schedule";
pub const CRONJOB_REPLICAS: &str = "swarm.cronjob.replicas";

/// How the message of a service's update status begins while its hook has not ended.
pub const HOOK_MESSAGE: &str = "pre-deploy hook";
/// That of a restart by schedule.
pub const RESTART_MESSAGE: &str = "restart by schedule in progress";
/// How that of a scheduled job begins.
pub const SCHEDULED_MESSAGE: &str = "scheduled";
/// The prefix of the message after a hook has failed.
pub const HOOK_FAILED_MESSAGE: &str = "update not applied, because";
/// The prefix of the message of an update whose image cannot be resolved.
pub const UNRESOLVED_MESSAGE: &str = "update not applied, because image";
/// The prefix of the message while a creation or an update waits for the lookup of its image.
pub const LOOKUP_MESSAGE: &str = "waiting for the registry of image";

/// The meaning of an update status's message. SwarmKit and the Engine API have no field for it. The texts are stored
/// and read by other releases, so they must not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UpdateKind {
    HookRunning,
    HookFailed,
    ImageLookup,
    UnresolvedImage,
    ScheduledRestart,
    ScheduledJob,
    Canary,
    CanaryFailed,
    Ordinary,
}

impl UpdateKind {
    #[must_use]
    pub fn parse(message: &str) -> Self {
        match message {
            RESTART_MESSAGE => Self::ScheduledRestart,
            _ if message.starts_with(SCHEDULED_MESSAGE) => Self::ScheduledJob,
            _ if message.starts_with(HOOK_MESSAGE) => Self::HookRunning,
            _ if message.starts_with(LOOKUP_MESSAGE) => Self::ImageLookup,
            _ if message.starts_with(UNRESOLVED_MESSAGE) => Self::UnresolvedImage,
            _ if message.starts_with(HOOK_FAILED_MESSAGE) => Self::HookFailed,
            _ if message.starts_with(crate::canary::CANARY_MESSAGE) => Self::Canary,
            _ if message.contains(crate::canary::CANARY_FAILED) => Self::CanaryFailed,
            _ => Self::Ordinary,
        }
    }
}

impl UpdateStatus {
    #[must_use]
    pub fn kind(&self) -> UpdateKind {
        UpdateKind::parse(&self.message)
    }
}

/// The answer of `GET /services/{id}/runs`. Times are seconds since 1970.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ServiceRuns {
    /// Empty without a schedule.
    pub schedule: String,
    pub time_zone: String,
    pub overlap: String,
    pub next_run: Option<i64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
    /// The newest first.
    pub runs: Vec<Run>,
}

/// One tick of a schedule, or one run of a hook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Run {
    pub trigger: Trigger,
    pub result: RunResult,
    pub due: i64,
    pub started: Option<i64>,
    pub finished: Option<i64>,
    pub message: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Trigger {
    Schedule,
    /// `service update --force` of a scheduled job.
    Manual,
    PreDeploy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RunResult {
    Waiting,
    Running,
    Succeeded,
    Failed,
    Skipped,
    Replaced,
}

impl Run {
    #[must_use]
    pub fn new(trigger: Trigger, due: i64) -> Self {
        Self {
            trigger,
            result: RunResult::Waiting,
            due,
            started: None,
            finished: None,
            message: String::new(),
        }
    }

    #[must_use]
    pub fn start(self, now: i64) -> Self {
        Self {
            result: RunResult::Running,
            started: Some(now),
            ..self
        }
    }

    #[must_use]
    pub fn finish(self, result: RunResult, message: &str, now: i64) -> Self {
        Self {
            result,
            message: message.to_owned(),
            finished: Some(now),
            ..self
        }
    }
}

/// Whether the task's service had this label when the task was created.
#[must_use]
pub fn has_service_label(task: &Task, label: &str) -> bool {
    let annotations = task.service_annotations.as_ref();
    annotations
        .and_then(|it| it.labels.get(label))
        .is_some_and(|it| !it.is_empty())
}

/// Whether the task's service had `skep.compose=true` when the task was created.
#[must_use]
pub fn is_from_compose(task: &Task) -> bool {
    let annotations = task.service_annotations.as_ref();
    let label = annotations.and_then(|it| it.labels.get(crate::COMPOSE_LABEL));
    label.is_some_and(|it| go_bool::parse(it) == Some(true))
}

/// Whether this is a task of a Compose file's service for which exit code 0 is a success, and final.
#[must_use]
pub fn may_complete(task: &Task) -> bool {
    use crate::swarmkit::restart_policy::RestartCondition;
    let policy = task.spec.as_ref().and_then(|it| it.restart.as_ref());
    is_from_compose(task) && policy.is_some_and(|it| it.condition() != RestartCondition::Any)
}

/// Otherwise the labels are those of a swarm-cronjob that runs as a service, and have no effect here.
#[must_use]
pub fn reads_cronjob_labels(swarm: Option<&ClusterSpec>) -> bool {
    let setting = swarm.and_then(|it| it.annotations.as_ref()?.labels.get(SCHEDULE_LABELS_LABEL));
    setting.is_some_and(|it| it == "swarm-cronjob")
}

/// Whether the task belongs to a job with a schedule.
#[must_use]
pub fn is_scheduled(task: &Task, swarm: Option<&ClusterSpec>) -> bool {
    let labels = task.service_annotations.as_ref().map(|it| &it.labels);
    let is_cronjob = || go_bool::parse(labels?.get(CRONJOB_ENABLE)?);
    task.job_iteration.is_some()
        && (has_service_label(task, SCHEDULE_LABEL)
            || is_cronjob() == Some(true) && reads_cronjob_labels(swarm))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_update_messages_keep_their_meaning() {
        use UpdateKind::*;
        for (message, kind) in [
            ("pre-deploy hook runs as db-1", HookRunning),
            ("update not applied, because it was refused", HookFailed),
            ("update not applied, because image db", UnresolvedImage),
            ("waiting for the registry of image db", ImageLookup),
            ("restart by schedule in progress", ScheduledRestart),
            ("scheduled: the next run is at 1", ScheduledJob),
            ("update in progress", Ordinary),
        ] {
            assert_eq!(UpdateKind::parse(message), kind);
        }
    }
}
