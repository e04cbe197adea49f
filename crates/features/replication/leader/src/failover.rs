//! Decides on a standby's request for a failover, for all volumes of a task at once.

use skep_lease::ReplicaSet;
use skep_lease::group::{self, FailoverRequest};
use skep_manager::volumes::replicated as nodes;
use skep_objects::swarmkit::{NodeRole, node_status::State};
use skep_store::{Tx, TxError, View};

use super::{ReplicatedVolumes, inventory, read, run};

impl ReplicatedVolumes {
    /// Records the request. Fails the volume and its siblings over once the same node has asked for all of them.
    pub(super) fn fail_over(
        &self,
        tx: &mut Tx,
        id: &str,
        request: FailoverRequest,
    ) -> Result<(), TxError> {
        let state = |id: &str| Some((id.to_owned(), read(tx.volume(id)?)?.0));
        let node = request.node.clone();
        if inventory::is_awaited(tx) {
            return Ok(());
        }
        let Some(own) = state(id).filter(|(_, it)| it.standby() == Some(&node)) else {
            return Ok(());
        };
        let is_kept = |id: &&String| tx.volume(id).is_some_and(|it| !it.pending_delete);
        let siblings = own.1.siblings.iter().filter(is_kept).map(|id| state(id));
        // A sibling whose state cannot be decoded does not fail over.
        let Some(mut all) = siblings.collect::<Option<Vec<_>>>() else {
            return Ok(());
        };
        let primary = own.1.primary().unwrap_or_default().to_owned();
        all.push(own);
        // A failover loses changes. A primary that is up, or reconnecting, has them, unless it has lost an image.
        let has_lost_image = |(id, replica_set): &(String, ReplicaSet)| {
            let report = self.reports(id).remove(&primary);
            replica_set.is_made
                && replica_set.primary() == Some(&primary)
                && report.is_some_and(|it| !it.has_image && it.problem.is_some())
        };
        let is_down = tx
            .node(&primary)
            .is_none_or(|it| nodes::state(it) == State::Down);
        if !is_down && !all.iter().any(has_lost_image) {
            return Ok(());
        }
        let mut heard = self.heard.lock();
        heard.failovers.insert(id.to_owned(), request);
        let asked = all
            .iter()
            .map(|(id, it)| (it.clone(), heard.failovers.get(id)));
        let next = group::fail_over(&node, asked).unwrap_or_default();
        drop(heard);
        let mut changes = all.iter().zip(&next);
        changes.try_for_each(|((id, _), next)| run::write(tx, id, next))
    }
}

/// Why a volume would not fail over although it has a replica, if so.
pub(super) fn obstacle(view: &View, replica_set: &ReplicaSet) -> Option<String> {
    let primary = view.node(replica_set.primary()?)?;
    let managers = view.nodes().filter(|it| it.role() == NodeRole::Manager);
    (primary.role() == NodeRole::Manager && managers.count() < 3).then(|| {
        format!(
            "{} is the primary, and the managers have no quorum without it: run three managers, or move the task to a worker",
            nodes::host(primary)
        )
    })
}
