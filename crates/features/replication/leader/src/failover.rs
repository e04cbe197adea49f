//! Decides on a standby's request for a failover, for all volumes of a task at once.

use skep_lease::ReplicaSet;
use skep_lease::group::{self, FailoverRequest};
use skep_manager::support::{availability, meets_constraints};
use skep_manager::volumes::replicated as nodes;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{Node, NodeRole, node_status::State};
use skep_store::{StoreObject as _, Tx, TxError, View};

use super::{ReplicatedVolumes, read, run};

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
        // The task would wait for the primary, and then start there on the replica's older data.
        let is_available =
            |it: &Node| nodes::state(it) != State::Down && availability(it) == Availability::Active;
        let name = tx.volume(id).map_or("", |it| it.name());
        if is_down && !can_run_elsewhere(tx, name, &primary, is_available) {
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

/// Whether the constraints of a volume's service allow one of these nodes besides the primary. True without a service.
fn can_run_elsewhere(
    view: &View,
    name: &str,
    primary: &str,
    is_candidate: impl Fn(&Node) -> bool,
) -> bool {
    let service = nodes::service_with(view, name, None);
    let task = service.and_then(|it| it.spec.as_ref()?.task.as_deref());
    let mut others = view
        .nodes()
        .filter(|it| it.id != primary && nodes::blocker(it).is_none());
    task.is_none_or(|task| others.any(|it| is_candidate(it) && meets_constraints(it, task)))
}

/// Why a volume would not fail over although it has a replica, if so.
pub(super) fn obstacle(view: &View, name: &str, replica_set: &ReplicaSet) -> Option<String> {
    let primary = view.node(replica_set.primary()?)?;
    if !can_run_elsewhere(view, name, &primary.id, |_| true) {
        let host = nodes::host(primary);
        return Some(format!(
            "the constraints of its service allow no other node than {host}"
        ));
    }
    let mut siblings = replica_set.siblings.iter().filter_map(|id| view.volume(id));
    if let Some(other) = siblings.find(|it| read(it).is_some_and(|(_, copies)| copies == 1)) {
        let other = other.name();
        return Some(format!(
            "its task also has {other}, which has no replica: copies=1"
        ));
    }
    let managers = view.nodes().filter(|it| it.role() == NodeRole::Manager);
    (primary.role() == NodeRole::Manager && managers.count() < 3).then(|| {
        format!(
            "{} is the primary, and the managers have no quorum without it: run three managers, or move the task to a worker",
            nodes::host(primary)
        )
    })
}
