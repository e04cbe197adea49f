//! What nodes report to the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The time between two readings of a node.
pub const READING_PERIOD: Duration = Duration::from_secs(30);

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct NodeReport {
    /// The ids of the services whose logs the node keeps, or is about to.
    pub logged: BTreeSet<String>,
    /// By the services' ids.
    pub readings: BTreeMap<String, ServiceReading>,
}

/// What one node has measured of a service since its last reading.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceReading {
    /// Of its busiest task on the node, in per cent of one CPU. `None` without a task.
    pub cpu_percent: Option<f64>,
    /// Of its largest task on the node.
    pub memory_bytes: Option<f64>,
    /// At the node's reverse proxy.
    pub traffic: RecentTraffic,
}

/// A value of `GET /traffic`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct RecentTraffic {
    pub requests: f64,
    /// Responses with 5xx.
    pub errors: f64,
    /// The sum of the times until the responses began.
    pub wait_seconds: f64,
}

impl std::ops::AddAssign for RecentTraffic {
    fn add_assign(&mut self, other: Self) {
        self.requests += other.requests;
        self.errors += other.errors;
        self.wait_seconds += other.wait_seconds;
    }
}
