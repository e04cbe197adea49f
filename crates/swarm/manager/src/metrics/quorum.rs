//! Metrics of the quorum and the store.

use skep_store::{BUCKETS, Histogram, RaftMetrics, StoreMetrics};

use super::{Distribution, MetricFamily, counter, gauge, histogram};

/// The current state of raft, with the counters of raft and the store.
#[derive(Debug, Clone, Default)]
pub struct Raft {
    /// Whether this manager leads.
    pub leads: bool,
    /// Whether there is a leader.
    pub has_leader: bool,
    /// Members that did not accept the last message.
    pub unreachable: usize,
    /// Whether the disk is full.
    pub read_only: bool,
    /// The raft member's counters.
    pub member: RaftMetrics,
    /// The store's counters.
    pub store: StoreMetrics,
}

fn taken(name: &str, help: &str, from: &Histogram) -> MetricFamily {
    let taken = Distribution {
        buckets: BUCKETS.into_iter().zip(from.buckets).collect(),
        count: from.count,
        sum: from.sum,
    };
    histogram(name, help, &[(&[], taken)])
}

#[allow(clippy::cast_precision_loss)] // Prometheus counts in floats.
impl Raft {
    pub(super) fn families(&self) -> Vec<MetricFamily> {
        let mut all = self.state_of_quorum();
        all.extend(self.log());
        all.extend(self.transactions());
        all
    }

    /// Metrics of the quorum's members and its state.
    fn state_of_quorum(&self) -> Vec<MetricFamily> {
        let flag = |is: bool| f64::from(u8::from(is));
        vec![
            gauge(
                "swarm_manager_leader",
                "Whether this manager is the leader",
                flag(self.leads),
            ),
            gauge(
                "skep_raft_has_leader",
                "Whether the quorum has a leader, as far as this manager knows",
                flag(self.has_leader),
            ),
            gauge("skep_raft_term", "Raft's term", self.member.term as f64),
            gauge(
                "skep_raft_members",
                "The members of the quorum",
                self.member.members as f64,
            ),
            gauge(
                "skep_raft_learners",
                "The members that do not vote yet",
                self.member.learners as f64,
            ),
            gauge(
                "skep_raft_unreachable_members",
                "The members that this manager's last message failed to reach",
                self.unreachable as f64,
            ),
            gauge(
                "skep_raft_reachable_members",
                "The members that recently responded to the leader",
                self.member.members_reachable as f64,
            ),
            gauge(
                "skep_raft_read_only",
                "Whether this manager's disk is full, which makes it read-only",
                flag(self.read_only),
            ),
            counter(
                "skep_raft_leader_changes_total",
                "Leader changes seen by this manager",
                self.member.leader_changes,
            ),
        ]
    }

    /// Metrics of raft's log and messages.
    fn log(&self) -> Vec<MetricFamily> {
        let member = &self.member;
        vec![
            gauge(
                "skep_raft_commit_index",
                "The last entry that is known to be committed",
                member.commit_index as f64,
            ),
            gauge(
                "skep_raft_applied_index",
                "The last entry that is in the store",
                member.applied_index as f64,
            ),
            gauge(
                "skep_raft_last_index",
                "The last entry of the log",
                member.last_index as f64,
            ),
            counter(
                "skep_raft_proposals_total",
                "Entries that this manager proposed as leader",
                member.proposals,
            ),
            counter(
                "skep_raft_messages_sent_total",
                "Raft messages sent",
                member.messages_sent,
            ),
            counter(
                "skep_raft_messages_received_total",
                "Raft messages received",
                member.messages_received,
            ),
            counter(
                "skep_raft_snapshots_received_total",
                "Snapshots received from a leader",
                member.snapshots_received,
            ),
            taken(
                "skep_raft_sync_seconds",
                "Duration of each sync of the raft log to disk",
                &member.sync_seconds,
            ),
            taken(
                "swarm_raft_snapshot_latency_seconds",
                "Time to create a snapshot and write it to disk",
                &member.snapshot_seconds,
            ),
        ]
    }

    /// Metrics of the store's transactions.
    fn transactions(&self) -> Vec<MetricFamily> {
        let store = &self.store;
        vec![
            taken(
                "swarm_raft_transaction_latency_seconds",
                "Time from a transaction's proposal to its commit",
                &store.commit_seconds,
            ),
            taken(
                "swarm_store_write_tx_latency_seconds",
                "Time from a transaction's proposal to its commit",
                &store.commit_seconds,
            ),
            counter(
                "skep_store_transactions_total",
                "Transactions of this manager that were committed",
                store.committed,
            ),
            counter(
                "skep_store_failed_transactions_total",
                "Transactions of this manager that failed before commit",
                store.failed,
            ),
            gauge(
                "skep_store_pending_transactions",
                "Transactions in flight",
                store.pending as f64,
            ),
            gauge(
                "skep_store_watchers",
                "Store watchers on this manager",
                store.watchers as f64,
            ),
        ]
    }
}
