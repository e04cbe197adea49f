//! The counters of the store and its raft member. Counting costs an atomic addition. Only sums are
//! kept.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Upper bounds of the buckets of all histograms, in seconds.
pub const BUCKETS: [f64; 12] = [
    0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.1, 0.5, 1.0, 5.0, 30.0,
];

/// The distribution of durations over [`BUCKETS`].
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Histogram {
    /// For each of [`BUCKETS`], how many durations were no longer.
    pub buckets: [u64; BUCKETS.len()],
    /// The number of durations.
    pub count: u64,
    /// The sum of the durations, in seconds.
    pub sum: f64,
}

/// The counters of a store since it was opened.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct StoreMetrics {
    /// Transactions that were committed.
    pub committed: u64,
    /// Transactions that failed after they were proposed, because leadership was lost or the disk
    /// was full.
    pub failed: u64,
    /// From a transaction's proposal to its commit.
    pub commit_seconds: Histogram,
    /// Transactions that are proposed and not committed yet.
    pub pending: u64,
    /// Watchers now.
    pub watchers: u64,
}

/// The counters of a raft member since its start.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct RaftMetrics {
    /// Entries that this member proposed as leader.
    pub proposals: u64,
    pub leader_changes: u64,
    /// The duration of each sync of the log.
    pub sync_seconds: Histogram,
    /// The duration of each snapshot, until it was on disk.
    pub snapshot_seconds: Histogram,
    /// Snapshots received from a leader.
    pub snapshots_received: u64,
    /// Messages sent to other members.
    pub messages_sent: u64,
    /// Messages received from other members.
    pub messages_received: u64,
    /// The current term.
    pub term: u64,
    /// The last entry known to be committed.
    pub commit_index: u64,
    /// The last entry applied to the store.
    pub applied_index: u64,
    /// The last entry in the log.
    pub last_index: u64,
    pub members: u64,
    /// Members that responded recently. Only the leader knows this number.
    pub members_reachable: u64,
    /// Members that do not vote yet.
    pub learners: u64,
    /// Whether this member leads.
    pub is_leader: bool,
}

/// A histogram that is being filled.
#[derive(Debug, Default)]
pub(crate) struct Timings {
    /// The count of each bucket without the smaller ones. The last one is beyond all bounds.
    buckets: [AtomicU64; BUCKETS.len() + 1],
    micros: AtomicU64,
}

/// The counters behind [`StoreMetrics`].
#[derive(Debug, Default)]
pub(crate) struct StoreCounters {
    pub(crate) committed: AtomicU64,
    pub(crate) failed: AtomicU64,
    pub(crate) commit: Timings,
}

/// The counters behind [`RaftMetrics`].
#[derive(Debug, Default)]
pub(crate) struct RaftCounters {
    pub(crate) proposals: AtomicU64,
    pub(crate) leader_changes: AtomicU64,
    pub(crate) sync: Timings,
    pub(crate) snapshot: Timings,
    pub(crate) snapshots_received: AtomicU64,
    pub(crate) sent: AtomicU64,
    pub(crate) received: AtomicU64,
    pub(crate) term: AtomicU64,
    pub(crate) commit_index: AtomicU64,
    pub(crate) applied_index: AtomicU64,
    pub(crate) last_index: AtomicU64,
}

impl Timings {
    pub(crate) fn note(&self, took: Duration) {
        let seconds = took.as_secs_f64();
        let bucket = BUCKETS.partition_point(|bound| *bound < seconds);
        count(&self.buckets[bucket]);
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.micros.fetch_add(micros, Ordering::Relaxed);
    }

    pub(crate) fn read(&self) -> Histogram {
        let mut histogram = Histogram::default();
        let mut sum = 0;
        for (own, all) in self.buckets.iter().zip(&mut histogram.buckets) {
            sum += read(own);
            *all = sum;
        }
        let beyond = self.buckets.last().map_or(0, read);
        histogram.count = sum + beyond;
        histogram.sum = Duration::from_micros(read(&self.micros)).as_secs_f64();
        histogram
    }
}

pub(crate) fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

pub(crate) fn read(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}

/// The current time for measurements. No decision may depend on it.
#[allow(clippy::disallowed_methods)]
pub(crate) fn now() -> Instant {
    Instant::now()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_holds_all_that_took_no_longer() {
        let timings = Timings::default();
        for micros in [100, 250, 251, 2_000, 60_000_000] {
            timings.note(Duration::from_micros(micros));
        }
        let histogram = timings.read();
        assert_eq!(histogram.count, 5);
        assert_eq!(histogram.buckets[..4], [2, 3, 3, 4]);
        assert_eq!(histogram.buckets.last(), Some(&4));
        assert!((histogram.sum - 60.002_601).abs() < 1e-9);
    }
}
