//! Metrics of the engine, under dockerd's names. Counting costs two atomic additions. Only sums are
//! kept.

use std::sync::atomic::{AtomicU64, Ordering};

pub(crate) use skep_image::timings::count;
pub use skep_image::timings::{BUCKETS, Histogram, ImageTimes, Timings};

/// What was done to containers, when it succeeded.
#[derive(Debug, Default)]
pub(crate) struct ContainerTimes {
    pub changes: Timings,
    pub commit: Timings,
    pub create: Timings,
    pub delete: Timings,
    pub start: Timings,
}

/// What was done to containers' networks, when it succeeded.
#[derive(Debug, Default)]
pub(crate) struct NetworkTimes {
    /// All networks of a container that starts.
    pub allocate: Timings,
    pub connect: Timings,
    /// All networks of a container that ended.
    pub release: Timings,
}

/// What an engine counted since it was opened; [`ImageTimes`] is beside its images.
#[derive(Debug, Default)]
pub struct Metrics {
    pub(crate) containers: ContainerTimes,
    pub(crate) networks: NetworkTimes,
    pub(crate) checks: AtomicU64,
    pub(crate) failed_checks: AtomicU64,
    pub(crate) check_start: Timings,
    /// Time to gather the data for `info`, recorded by the caller that serves it.
    pub system_info: Timings,
}

impl Metrics {
    /// What was done to containers, by action.
    #[must_use]
    pub fn container_actions(&self) -> Vec<(&'static str, Histogram)> {
        let times = &self.containers;
        vec![
            ("changes", times.changes.read()),
            ("commit", times.commit.read()),
            ("create", times.create.read()),
            ("delete", times.delete.read()),
            ("start", times.start.read()),
        ]
    }

    /// What was done to containers' networks, by action.
    #[must_use]
    pub fn network_actions(&self) -> Vec<(&'static str, Histogram)> {
        let times = &self.networks;
        vec![
            ("allocate", times.allocate.read()),
            ("connect", times.connect.read()),
            ("release", times.release.read()),
        ]
    }

    /// Health checks that were begun.
    #[must_use]
    pub fn health_checks(&self) -> u64 {
        self.checks.load(Ordering::Relaxed)
    }

    /// Health checks that did not pass.
    #[must_use]
    pub fn failed_health_checks(&self) -> u64 {
        self.failed_checks.load(Ordering::Relaxed)
    }

    /// From a health check's beginning until its program runs.
    #[must_use]
    pub fn health_check_start(&self) -> Histogram {
        self.check_start.read()
    }
}
