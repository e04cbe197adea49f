//! The label `skep.canary`, and the messages of an update that has it.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::swarmkit::ServiceSpec;
use crate::{CANARY_LABEL, go_duration};

/// How the message of an update begins while its canary runs, and after that has passed.
pub const CANARY_MESSAGE: &str = "canary: ";
/// The reason in the message of an update whose canary has failed.
pub const CANARY_FAILED: &str = "because its canary failed";

/// What ends the canary of an update.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CanaryMode {
    /// The comparison of errors over this period.
    Timed(Duration),
    /// `service promote`.
    Manual,
}

impl CanaryMode {
    /// The error says what the value must be.
    pub fn parse(value: &str) -> Result<Self, String> {
        if value == "manual" {
            return Ok(Self::Manual);
        }
        let period = go_duration::parse_length(value);
        let period = period.filter(|period| (1..=24 * 3600).contains(&period.as_secs()));
        let wanted = || "must be a duration from 1s to 24h, like 2m, or manual".to_owned();
        period.map(Self::Timed).ok_or_else(wanted)
    }

    /// `None` without the label. An empty value counts as none.
    pub fn of(spec: &ServiceSpec) -> Option<Result<Self, String>> {
        let value = spec.annotations.as_ref()?.labels.get(CANARY_LABEL)?;
        (!value.is_empty()).then(|| Self::parse(value))
    }
}
