//! The health of a container: the settings of its check, and the status, which changes after several equal
//! results in a row.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime};

use skep_objects::api::container::{Health, HealthConfig, HealthcheckResult};
use skep_objects::go_duration;

use super::Container;
use crate::interface::HealthState;
use crate::timestamp;

/// Docker's defaults.
const INTERVAL: Duration = Duration::from_secs(30);
const TIMEOUT: Duration = Duration::from_secs(30);
const START_INTERVAL: Duration = Duration::from_secs(5);
const RETRIES: i64 = 3;
/// Results that are kept.
const MAX_RESULTS: usize = 5;
/// What is kept of the output of each.
const MAX_OUTPUT_BYTES: usize = 4096;

/// Health of a container as probes found it.
#[derive(Debug, Clone, Default)]
pub(crate) struct HealthRecord {
    pub status: HealthState,
    streak: i64,
    log: VecDeque<HealthcheckResult>,
}

/// What a probe has written, as much of it as is kept.
#[derive(Debug, Default)]
pub(super) struct Output {
    bytes: Vec<u8>,
    is_cut: bool,
}

impl Output {
    pub(super) fn add(&mut self, bytes: &[u8]) {
        let room = MAX_OUTPUT_BYTES - self.bytes.len();
        self.is_cut |= bytes.len() > room;
        self.bytes
            .extend_from_slice(&bytes[..bytes.len().min(room)]);
    }

    pub(super) fn text(&self) -> String {
        let text = String::from_utf8_lossy(&self.bytes);
        format!("{text}{}", if self.is_cut { "..." } else { "" })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Probe {
    pub start: SystemTime,
    pub end: SystemTime,
    pub exit_code: i64,
    pub output: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ProbePlan {
    pub command: Vec<String>,
    pub interval: Duration,
    pub timeout: Duration,
    pub start_period: Duration,
    pub start_interval: Duration,
    pub retries: i64,
}

impl HealthRecord {
    /// Before the first probe of a run. The results of the last run stay.
    pub(super) fn begin(last: Option<Self>) -> Self {
        Self {
            status: HealthState::Starting,
            log: last.unwrap_or_default().log,
            ..Self::default()
        }
    }

    /// Failures in a row.
    pub(super) fn streak(&self) -> i64 {
        self.streak
    }

    pub(super) fn view(&self) -> Health {
        Health {
            status: self.status.word().to_owned(),
            failing_streak: self.streak,
            log: Some(self.log.iter().cloned().collect()),
        }
    }

    /// Records a probe's result and returns whether the verdict changed. Failures in the start period
    /// do not count.
    pub(super) fn take(&mut self, probe: &Probe, retries: i64, in_start_period: bool) -> bool {
        let before = self.status;
        if probe.exit_code == 0 {
            self.streak = 0;
            self.status = HealthState::Healthy;
        } else if !(in_start_period && self.status == HealthState::Starting) {
            self.streak += 1;
            if self.streak >= retries {
                self.status = HealthState::Unhealthy;
            }
        }
        if self.log.len() == MAX_RESULTS {
            self.log.pop_front();
        }
        self.log.push_back(HealthcheckResult {
            start: timestamp::text(probe.start),
            end: timestamp::text(probe.end),
            exit_code: probe.exit_code,
            output: probe.output.clone(),
        });
        self.status != before
    }
}

impl ProbePlan {
    /// None when there is no health check.
    pub(super) fn of_container(container: &Container) -> Option<Self> {
        container.with(|record, _| {
            let config = record.config.healthcheck.as_ref()?;
            Self::of(config, record.config.shell.as_deref())
        })
    }

    fn of(config: &HealthConfig, shell: Option<&[String]>) -> Option<Self> {
        let test = config.test.as_deref().unwrap_or_default();
        let command = match test.first().map(String::as_str) {
            Some("CMD") => test[1..].to_vec(),
            Some("CMD-SHELL") => {
                let shell = shell.filter(|shell| !shell.is_empty()).map_or_else(
                    || vec!["/bin/sh".to_owned(), "-c".to_owned()],
                    <[String]>::to_vec,
                );
                shell.into_iter().chain(test.get(1).cloned()).collect()
            }
            _ => return None,
        };
        let duration = |nanos: i64, default: Duration| match u64::try_from(nanos) {
            Ok(0) | Err(_) => default,
            Ok(nanos) => Duration::from_nanos(nanos),
        };
        (!command.is_empty()).then(|| Self {
            command,
            interval: duration(config.interval, INTERVAL),
            timeout: duration(config.timeout, TIMEOUT),
            start_period: duration(config.start_period, Duration::ZERO),
            start_interval: duration(config.start_interval, START_INTERVAL),
            retries: if config.retries == 0 {
                RETRIES
            } else {
                config.retries
            },
        })
    }
}

impl Container {
    /// Marks an exited container as unhealthy, if it has a health check.
    pub(super) fn end_health(&self) {
        if ProbePlan::of_container(self).is_some() {
            let mut live = self.live();
            live.health.get_or_insert_default().status = HealthState::Unhealthy;
        }
    }
}

/// The log entry of a probe that timed out, with the output it had written.
pub(super) fn exceeded(timeout: Duration, output: &str) -> String {
    let timeout = go_duration::print(i64::try_from(timeout.as_nanos()).unwrap_or(i64::MAX));
    let text = format!("Health check exceeded timeout ({timeout})");
    match output {
        "" => text,
        output => format!("{text}: {output}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn probe(exit_code: i64) -> Probe {
        Probe {
            start: SystemTime::UNIX_EPOCH,
            end: SystemTime::UNIX_EPOCH,
            exit_code,
            output: String::new(),
        }
    }

    #[test]
    fn as_many_failures_in_a_row_as_retries_make_it_unhealthy() {
        let mut health = HealthRecord::begin(None);
        assert!(!health.take(&probe(1), 3, false));
        assert!(!health.take(&probe(1), 3, false));
        assert!(health.take(&probe(1), 3, false));
        assert_eq!((health.status, health.streak), (HealthState::Unhealthy, 3));
        assert!(health.take(&probe(0), 3, false));
        assert_eq!((health.status, health.streak), (HealthState::Healthy, 0));
    }

    #[test]
    fn failures_in_the_start_period_do_not_count_but_a_success_does() {
        let mut health = HealthRecord::begin(None);
        for _ in 0..9 {
            assert!(!health.take(&probe(1), 1, true));
        }
        assert!(health.take(&probe(0), 1, true));
        assert!(
            health.take(&probe(1), 1, true),
            "the start period is over with the first success"
        );
    }

    #[test]
    fn a_probe_that_takes_too_long_shows_what_it_had_written() {
        let limit = Duration::from_secs(90);
        let mut output = Output::default();
        assert_eq!(
            exceeded(limit, &output.text()),
            "Health check exceeded timeout (1m30s)"
        );
        output.add(b"one\n");
        let text = "Health check exceeded timeout (1m30s): one\n";
        assert_eq!(exceeded(limit, &output.text()), text);
        output.add(&[b'x'; MAX_OUTPUT_BYTES]);
        let text = output.text();
        assert!(text.len() == MAX_OUTPUT_BYTES + 3 && text.ends_with("x..."));
    }

    #[test]
    fn the_forms_of_a_test() {
        let plan = |test: &[&str]| {
            let config = HealthConfig {
                test: Some(test.iter().map(|w| (*w).to_owned()).collect()),
                ..HealthConfig::default()
            };
            ProbePlan::of(&config, None).map(|plan| plan.command)
        };
        assert_eq!(plan(&["CMD", "a", "b"]), Some(vec!["a".into(), "b".into()]));
        assert_eq!(
            plan(&["CMD-SHELL", "a b"]),
            Some(vec!["/bin/sh".into(), "-c".into(), "a b".into()])
        );
        assert_eq!(plan(&["NONE"]), None);
        assert_eq!(plan(&[]), None);
    }
}
