//! The failover of a consistency group. A database whose files come from two points in time is corrupt, so the managers
//! fail all volumes of a task over in one transaction, to one node, or none of them.

use crate::messages::{Report, Reports};
use crate::{ReplicaSet, Request};

/// A standby's request for a failover. It holds until the epoch changes, because the standby gives no more grants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailoverRequest {
    pub node: String,
    pub epoch: u64,
    /// None if the standby's replica is incomplete, which rules out the failover.
    pub snapshot_time: Option<u64>,
}

/// The replica sets after a failover of all to `node`. None unless it has asked for each that it does not have yet.
pub fn fail_over<'a>(
    node: &str,
    volumes: impl IntoIterator<Item = (ReplicaSet, Option<&'a FailoverRequest>)>,
) -> Option<Vec<ReplicaSet>> {
    let next = |(mut replica_set, request): (ReplicaSet, Option<&FailoverRequest>)| {
        if let Some(request) = request.filter(|it| it.node == node) {
            let change = Request::FailOver {
                epoch: request.epoch,
            };
            replica_set.grant(node, &change, request.snapshot_time);
        }
        // A volume that was never mounted has no data to be consistent with.
        (replica_set.primary() == Some(node) || !replica_set.is_made).then_some(replica_set)
    };
    volumes.into_iter().map(next).collect()
}

/// After the primary `lost` was removed: whether a sibling can continue on `node`, beside the replica that `own`
/// describes. None while the node has not reported the sibling.
#[must_use]
pub fn continues_on(
    (sibling, reports): (&ReplicaSet, &Reports),
    lost: &str,
    (node, own): (&str, &Report),
) -> Option<bool> {
    match sibling.lease.as_ref().filter(|_| sibling.is_made) {
        None => Some(true),
        // The sibling has chosen the node already.
        Some(lease) if lease.primary != lost => Some(lease.primary == node || !lease.is_taken),
        Some(_) if !sibling.has(node) => Some(false),
        Some(_) => {
            let report = reports.get(node)?;
            Some(report.snapshot_time.is_some() && report.snapshot_id == own.snapshot_id)
        }
    }
}
