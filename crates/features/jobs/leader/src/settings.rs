//! Reads a service's hook and schedule from its labels.

use std::collections::BTreeMap;

use skep_manager::support::ControlError;
use skep_objects::jobs::{CRONJOB_ENABLE, CRONJOB_REPLICAS, CRONJOB_SCHEDULE};
use skep_objects::swarmkit::ServiceSpec;
use skep_objects::swarmkit::restart_policy::RestartCondition;
use skep_objects::swarmkit::service_spec::Mode;
use skep_objects::{
    PRE_DEPLOY_ENTRYPOINT_LABEL, PRE_DEPLOY_LABEL, PRE_DEPLOY_TIMEOUT_LABEL, SCHEDULE_LABEL,
    SCHEDULE_OVERLAP_LABEL, SCHEDULE_PAUSED_LABEL, SCHEDULE_TIMEOUT_LABEL, SCHEDULE_TIMEZONE_LABEL,
    go_bool, go_duration, labels,
};
use skep_schedule::ZonedSchedule;
use skep_store::View;

use crate::step::Result;

pub type Labels = BTreeMap<String, String>;

const DEFAULT_TIMEOUT_SECONDS: i64 = 5 * 60;

#[derive(Debug)]
pub struct Hook {
    pub command: Vec<String>,
    pub keeps_entrypoint: bool,
    pub timeout_seconds: i64,
}

#[derive(Debug)]
pub struct Schedule {
    pub text: String,
    pub ticks: ZonedSchedule,
    pub overlap: Overlap,
    /// Whether a tick runs tasks to completion. Otherwise it restarts the service.
    pub is_job: bool,
    pub is_paused: bool,
    pub timeout_seconds: Option<i64>,
}

/// What a tick does while the previous run has not ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Overlap {
    Skip,
    Wait,
    Replace,
}

impl Overlap {
    pub fn name(self) -> &'static str {
        match self {
            Self::Skip => "skip",
            Self::Wait => "wait",
            Self::Replace => "replace",
        }
    }
}

pub(crate) fn reads_cronjob_labels(view: &View) -> bool {
    skep_objects::jobs::reads_cronjob_labels(view.the_cluster().and_then(|it| it.spec.as_ref()))
}

pub fn labels_of(spec: Option<&ServiceSpec>) -> &Labels {
    static NONE: Labels = Labels::new();
    spec.and_then(|it| it.annotations.as_ref())
        .map_or(&NONE, |it| &it.labels)
}

pub fn has_job_mode(spec: &ServiceSpec) -> bool {
    matches!(spec.mode, Some(Mode::ReplicatedJob(_) | Mode::GlobalJob(_)))
}

fn invalid(name: &str, value: &str, why: &str) -> ControlError {
    ControlError::Invalid(format!("invalid value {value:?} of label {name}: {why}"))
}

/// The value of a label, checked by its row in the label table. Empty if it is not set.
fn value<'a>(all: &'a Labels, name: &str) -> Result<&'a str> {
    let Some(value) = all.get(name) else {
        return Ok("");
    };
    let checked = labels::find(name).map_or(Ok(()), |it| it.check(value));
    checked
        .map(|()| value.as_str())
        .map_err(|why| invalid(name, value, &why))
}

fn flag(all: &Labels, name: &str) -> Result<Option<bool>> {
    match value(all, name)? {
        "" => Ok(None),
        text => go_bool::parse(text)
            .map(Some)
            .ok_or_else(|| invalid(name, text, "must be true or false")),
    }
}

impl Hook {
    pub fn read(labels: &Labels) -> Result<Option<Self>> {
        let timeout = go_duration::parse_length(value(labels, PRE_DEPLOY_TIMEOUT_LABEL)?);
        let hook = Self {
            command: shell_words::split(value(labels, PRE_DEPLOY_LABEL)?).unwrap_or_default(),
            keeps_entrypoint: flag(labels, PRE_DEPLOY_ENTRYPOINT_LABEL)?.unwrap_or(true),
            timeout_seconds: timeout
                .map_or(DEFAULT_TIMEOUT_SECONDS, |it| it.as_secs().cast_signed()),
        };
        Ok(Some(hook).filter(|it| !it.command.is_empty()))
    }
}

impl Schedule {
    pub fn read(view: &View, spec: Option<&ServiceSpec>) -> Result<Option<Self>> {
        let labels = labels_of(spec);
        let zone = value(labels, SCHEDULE_TIMEZONE_LABEL)?;
        let given = value(labels, SCHEDULE_OVERLAP_LABEL)?;
        let mut overlap = [Overlap::Skip, Overlap::Wait, Overlap::Replace]
            .into_iter()
            .find(|it| it.name() == given);
        let (mut name, mut is_job) = (SCHEDULE_LABEL, spec.is_some_and(has_job_mode));
        if value(labels, name)?.is_empty() {
            if !reads_cronjob_labels(view) || flag(labels, CRONJOB_ENABLE)? != Some(true) {
                return Ok(None);
            }
            check_cronjob_replicas(labels)?;
            if flag(labels, "swarm.cronjob.skip-running")? != Some(true) {
                overlap.get_or_insert(Overlap::Replace);
            }
            name = CRONJOB_SCHEDULE;
            is_job |= spec.is_some_and(is_meant_as_job);
        }
        let text = labels.get(name).cloned().unwrap_or_default();
        let timeout = go_duration::parse_length(value(labels, SCHEDULE_TIMEOUT_LABEL)?);
        if timeout.is_some() && !is_job {
            return Err(ControlError::Invalid(format!(
                "the label {SCHEDULE_TIMEOUT_LABEL} applies only to jobs"
            )));
        }
        Ok(Some(Self {
            is_paused: flag(labels, SCHEDULE_PAUSED_LABEL)? == Some(true),
            timeout_seconds: timeout.map(|it| it.as_secs().cast_signed()),
            ticks: ZonedSchedule::parse(&text, zone).map_err(|why| invalid(name, &text, &why))?,
            text,
            overlap: overlap.unwrap_or(Overlap::Skip),
            is_job,
        }))
    }
}

fn check_cronjob_replicas(labels: &Labels) -> Result<()> {
    match labels.get(CRONJOB_REPLICAS) {
        Some(text) if !text.parse::<u16>().is_ok_and(|it| it > 0) => Err(invalid(
            CRONJOB_REPLICAS,
            text,
            "must be a whole number from 1",
        )),
        _ => Ok(()),
    }
}

/// swarm-cronjob is older than Swarm's jobs. Its users write `replicas: 0`, and a restart policy of `none`.
fn is_meant_as_job(spec: &ServiceSpec) -> bool {
    let policy = spec.task.as_ref().and_then(|it| it.restart.as_ref());
    matches!(&spec.mode, Some(Mode::Replicated(it)) if it.replicas == 0)
        || policy.is_some_and(|it| it.condition() == RestartCondition::None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shell_syntax_in_a_hook_is_refused_unless_it_is_quoted() {
        let read =
            |text: &str| Hook::read(&[(PRE_DEPLOY_LABEL.to_owned(), text.to_owned())].into());
        assert_eq!(
            read("sh -c 'a && b; c'\n").unwrap().unwrap().command,
            ["sh", "-c", "a && b; c"]
        );
        for text in [
            "a && b", "a; b", "a|b", "a >log", "a\nb", "a 'b", " ", "[\"a\"]",
        ] {
            assert!(read(text).is_err(), "{text}");
        }
    }
}
