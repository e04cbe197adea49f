//! Decides on a standby's request for a failover, for all volumes of a task at once.

use skep_lease::ReplicaSet;
use skep_lease::group::{self, FailoverRequest};
use skep_manager::support::{Feasibility, is_live};
use skep_manager::volumes::replicated as nodes;
use skep_objects::swarmkit::{NodeRole, Service, node_status::State};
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
        let name = tx.volume(id).map_or("", |it| it.name());
        if is_down && !does_task_follow(tx, name, &primary) {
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

/// Whether the scheduler has given the volume's task another node than the primary. For a service without a task:
/// whether it would. True without a service.
fn does_task_follow(view: &View, name: &str, primary: &str) -> bool {
    let Some(service) = nodes::service_with(view, name, None) else {
        return true;
    };
    let tasks = view.tasks_by_service(&service.id);
    let mut tasks = tasks
        .filter(|it| is_live(it) && !it.has_stopped())
        .peekable();
    if tasks.peek().is_none() {
        return placement_obstacle(view, service, primary).is_none();
    }
    let mut assigned = tasks.filter_map(|it| view.node(&it.node_id));
    assigned.any(|it| it.id != primary && nodes::state(it) != State::Down)
}

fn placement_obstacle(view: &View, service: &Service, primary: &str) -> Option<String> {
    Feasibility::of(view, service).obstacle(view.nodes().filter(|it| it.id != primary))
}

/// Why a volume would not fail over although it has a replica, if so.
pub(super) fn obstacle(view: &View, name: &str, replica_set: &ReplicaSet) -> Option<String> {
    let primary = view.node(replica_set.primary()?)?;
    let mut siblings = replica_set.siblings.iter().filter_map(|id| view.volume(id));
    if let Some(other) = siblings.find(|it| read(it).is_some_and(|(_, copies)| copies == 1)) {
        let other = other.name();
        return Some(format!(
            "its task also has {other}, which has no replica: copies=1"
        ));
    }
    let service = nodes::service_with(view, name, None);
    if let Some(why) = service.and_then(|it| placement_obstacle(view, it, &primary.id)) {
        let host = nodes::host(primary);
        return Some(format!(
            "the requirements of its task allow no other node than {host}: {why}"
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
