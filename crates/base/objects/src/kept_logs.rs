//! The settings of the logs that nodes keep, and the answer of `GET /logs`.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::api::encode::{parse_time, unix_time};
use crate::extras::parse_size;
use crate::go_duration;

/// With this query parameter, the logs of a service or task have its secrets masked.
pub const MASK_PARAMETER: &str = "mask";

const DAY_SECONDS: u64 = 24 * 3600;
pub const DEFAULT_KEEP: Duration = Duration::from_secs(14 * DAY_SECONDS);

/// How much of a node's disk the kept logs of all services may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DiskLimit {
    Percent(u8),
    Bytes(u64),
}

/// What a node keeps. The leader sends it, and the node stores it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogPolicy {
    pub keep: Duration,
    pub max_disk: DiskLimit,
    /// By id, those that the node has asked about.
    pub services: BTreeMap<String, ServiceLogPolicy>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceLogPolicy {
    /// Zero keeps nothing, as for a service that was removed.
    pub keep: Duration,
    /// Lines up to this time are not kept.
    pub purged_until: Option<SystemTime>,
}

/// An element of the answer. `Begin` is the first, and an answer whose last is not `End` is cut off.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all_fields = "PascalCase")]
pub enum LogEntry {
    Begin {
        /// The time of the oldest line that the nodes have of these services.
        oldest: Option<LogTime>,
        unreached: Vec<UnreachedNode>,
    },
    Line(LogLine),
    End {
        /// Why lines are missing, or empty.
        error: String,
        /// Set if a limit has ended the search. Every earlier line was sent.
        resume_at: Option<LogTime>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct UnreachedNode {
    pub hostname: String,
    pub is_down: bool,
    pub error: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct LogLine {
    pub time: LogTime,
    #[serde(rename = "ServiceID")]
    pub service: String,
    #[serde(rename = "TaskID")]
    pub task: String,
    pub slot: u64,
    /// The time of the oldest line that the node has of this task. It tells which release the task is of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task_began: Option<LogTime>,
    #[serde(rename = "NodeID", default)]
    pub node: String,
    pub is_stderr: bool,
    /// With its line feed, if it had one.
    pub text: String,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attrs: BTreeMap<String, String>,
}

/// It is written by [`fixed_time`], so its texts sort like the times.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogTime(pub SystemTime);

impl DiskLimit {
    /// The error says what the value must be.
    pub fn parse(value: &str) -> Result<Self, String> {
        let parsed = match value.strip_suffix('%') {
            Some(percent) => percent
                .parse()
                .ok()
                .filter(|percent| (1..=90).contains(percent))
                .map(Self::Percent),
            None => {
                let bytes = parse_size(value).and_then(|bytes| u64::try_from(bytes).ok());
                bytes.filter(|bytes| *bytes >= 1 << 20).map(Self::Bytes)
            }
        };
        parsed.ok_or_else(|| "must be from 1% to 90%, or a size from 1m, like 2g".to_owned())
    }
}

impl Default for LogPolicy {
    fn default() -> Self {
        Self {
            keep: DEFAULT_KEEP,
            max_disk: DiskLimit::Percent(5),
            services: BTreeMap::new(),
        }
    }
}

impl LogPolicy {
    #[must_use]
    pub fn of(&self, service: &str) -> ServiceLogPolicy {
        let default = ServiceLogPolicy {
            keep: self.keep,
            purged_until: None,
        };
        self.services.get(service).copied().unwrap_or(default)
    }
}

impl std::fmt::Display for LogTime {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&fixed_time(self.0))
    }
}

impl Serialize for LogTime {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for LogTime {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let time = parse_time(&String::deserialize(deserializer)?);
        time.map(|time| Self(time.into()))
            .ok_or_else(|| serde::de::Error::custom("invalid time"))
    }
}

/// The value of `skep.logs.keep`. The error says what it must be.
pub fn parse_keep(value: &str) -> Result<Duration, String> {
    if value == "off" {
        return Ok(Duration::ZERO);
    }
    // Elsewhere, zero often means no limit.
    go_duration::parse_with_days(value)
        .filter(|keep| !keep.is_zero())
        .ok_or_else(|| "must be a duration like 14d or 36h, or off".to_owned())
}

/// RFC 3339 with nine digits always, so that columns align.
#[must_use]
pub fn fixed_time(time: SystemTime) -> String {
    let since = time
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    let seconds = i64::try_from(since.as_secs()).unwrap_or(0);
    let whole = unix_time(seconds, 0);
    format!(
        "{}.{:09}Z",
        whole.trim_end_matches('Z'),
        since.subsec_nanos()
    )
}
