//! The labels `skep.alert.*`, such as `skep.alert.memory=90%/10m`.

use std::time::Duration;

use crate::{
    ALERT_CPU_LABEL, ALERT_ERRORS_LABEL, ALERT_LATENCY_LABEL, ALERT_MEMORY_LABEL, go_duration,
};

/// Nodes report twice a minute, and each third of a period needs reports.
const MIN_PERIOD: Duration = Duration::from_secs(3 * 60);
const MAX_PERIOD: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Metric {
    Cpu,
    Memory,
    Errors,
    Latency,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Threshold {
    /// Per cent, or seconds for the latency.
    pub limit: f64,
    pub period: Duration,
}

impl Metric {
    pub const ALL: [Self; 4] = [Self::Cpu, Self::Memory, Self::Errors, Self::Latency];

    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Cpu => ALERT_CPU_LABEL,
            Self::Memory => ALERT_MEMORY_LABEL,
            Self::Errors => ALERT_ERRORS_LABEL,
            Self::Latency => ALERT_LATENCY_LABEL,
        }
    }

    /// What applies without the label.
    #[must_use]
    pub fn default_value(self) -> &'static str {
        if self == Self::Errors {
            "10%/3m"
        } else {
            "off"
        }
    }

    /// `None` for `off`. The error says what the value must be.
    pub fn parse(self, value: &str) -> Result<Option<Threshold>, String> {
        if value == "off" {
            return Ok(None);
        }
        let (limit, period) = value.split_once('/').unwrap_or_default();
        let percent = limit
            .strip_suffix('%')
            .and_then(|percent| percent.parse::<f64>().ok());
        let (limit, example) = match self {
            Self::Latency => (
                go_duration::parse_length(limit).map(|limit| limit.as_secs_f64()),
                "500ms/10m",
            ),
            // Without a limit, a task can use several CPUs.
            Self::Cpu => (percent.filter(|percent| percent.is_finite()), "90%/10m"),
            Self::Memory | Self::Errors => (percent.filter(|percent| *percent < 100.0), "90%/10m"),
        };
        let limit = limit.filter(|limit| *limit > 0.0);
        let period = go_duration::parse_length(period)
            .filter(|period| (MIN_PERIOD..=MAX_PERIOD).contains(period));
        match limit.zip(period) {
            Some((limit, period)) => Ok(Some(Threshold { limit, period })),
            None => Err(format!(
                "must be a limit and a period from 3m to 24h, like {example}, or off"
            )),
        }
    }
}
