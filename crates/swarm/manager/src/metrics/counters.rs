//! Counters and histograms of events.

use std::sync::Arc;
use std::time::Duration;

use prometheus::core::Collector;
use prometheus::proto::MetricFamily;
use prometheus::{Histogram, HistogramOpts, IntCounter};
use skep_objects::swarmkit::{Task, TaskState};
use skep_objects::timestamp::unix_nanos;
use skep_store::{Event, Object, Store};
use tokio_util::sync::CancellationToken;

use crate::node_change::is_down;

/// Upper bounds of a histogram's buckets, in seconds.
const BOUNDS: [f64; 11] = [
    0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 1.0, 5.0, 10.0,
];

/// All counters and histograms, in the order in which they are served.
#[derive(Debug)]
pub struct Counters {
    commits: IntCounter,
    changes: IntCounter,
    scheduling: Histogram,
    statuses: IntCounter,
    nodes_lost: IntCounter,
    /// Duration of requests to the control API, including the way to the leader and raft.
    pub control: Histogram,
}

fn counter(name: &str, help: &str) -> IntCounter {
    IntCounter::new(name, help).expect("name and help are well-formed")
}

fn histogram(name: &str, help: &str) -> Histogram {
    let options = HistogramOpts::new(name, help).buckets(BOUNDS.to_vec());
    Histogram::with_opts(options).expect("name, help and buckets are well-formed")
}

impl Default for Counters {
    fn default() -> Self {
        Self {
            commits: counter(
                "skep_store_commits_total",
                "Transactions that this manager has applied since it started",
            ),
            changes: counter(
                "skep_store_changes_total",
                "Objects changed by applied transactions",
            ),
            scheduling: histogram(
                "swarm_dispatcher_scheduling_delay_seconds",
                "Time from task creation to the running state",
            ),
            statuses: counter(
                "skep_dispatcher_statuses_total",
                "Task status updates accepted",
            ),
            nodes_lost: counter(
                "skep_dispatcher_nodes_lost_total",
                "Times a node missed its heartbeats and was marked down",
            ),
            control: histogram(
                "skep_control_call_seconds",
                "How long calls of the control API took, raft included",
            ),
        }
    }
}

impl Counters {
    /// Follows the store until `stop` is cancelled.
    pub async fn follow(self: Arc<Self>, store: Store, stop: CancellationToken) {
        let (_, mut watch) = store.watch();
        loop {
            let commit = tokio::select! {
                () = stop.cancelled() => return,
                commit = watch.recv_commit() => commit,
            };
            let Some(commit) = commit else { return };
            self.commits.inc();
            let changes = u64::try_from(commit.events.len()).unwrap_or(u64::MAX);
            self.changes.inc_by(changes);
            commit
                .events
                .iter()
                .for_each(|event| self.count_event(event));
        }
    }

    pub(super) fn families(&self) -> Vec<MetricFamily> {
        let all: [&dyn Collector; 6] = [
            &self.commits,
            &self.changes,
            &self.scheduling,
            &self.statuses,
            &self.nodes_lost,
            &self.control,
        ];
        all.into_iter().flat_map(Collector::collect).collect()
    }

    fn count_event(&self, event: &Event) {
        match event {
            Event::Updated {
                old: Object::Task(old),
                new: Object::Task(new),
            } if old.status != new.status => {
                self.statuses.inc();
                let began = old.observed_state() < TaskState::Running
                    && new.observed_state() == TaskState::Running;
                if let Some(delay) = delay_of(new).filter(|_| began) {
                    self.scheduling.observe(delay.as_secs_f64());
                }
            }
            Event::Updated {
                old: Object::Node(old),
                new: Object::Node(new),
            } if is_down(new) && !is_down(old) => {
                self.nodes_lost.inc();
            }
            _ => {}
        }
    }
}

/// The time from the creation of the task to its last report.
fn delay_of(task: &Task) -> Option<Duration> {
    let created = unix_nanos(task.meta.as_ref()?.created_at.as_ref()?);
    let reported = unix_nanos(task.status.as_ref()?.timestamp.as_ref()?);
    u64::try_from(reported - created)
        .ok()
        .map(Duration::from_nanos)
}
