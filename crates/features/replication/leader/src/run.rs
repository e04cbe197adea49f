//! Writes the replica sets of replicated volumes, when the store or a report changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use skep_lease::VolumeRecord as _;
use skep_lease::messages::Report;
use skep_lease::plan::{NodeFacts, Situation, Surroundings};
use skep_lease::{Member, ReplicaSet, group, replica_set};
use skep_manager::support::{Feasibility, affects_tasks, availability, meets_constraints};
use skep_manager::volumes::restored::RestoredNodes;
use skep_manager::volumes::{VolumeUsers, replicated as nodes};
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{Node, Task, TaskState, Volume, node_status::State};
use skep_store::records::Record as _;
use skep_store::{Event, Object, StoreObject as _, Tx, TxError, View};
use skep_supervisor::StatusHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::{ReplicatedVolumes, inventory, read};

/// How long a node may be down or drained before its replicas are made elsewhere: longer than it takes to restart.
const AWAY_DELAY: Duration = Duration::from_secs(5 * 60);
/// How long to wait before the store is written to again.
const WRITE_RETRY_DELAY: Duration = Duration::from_millis(200);

struct Planner {
    copies: Arc<ReplicatedVolumes>,
    users: VolumeUsers,
    /// Nodes that are down or drained, with the time from which their replicas are replaced.
    away: BTreeMap<String, Instant>,
}

/// The swarm's state as it concerns one volume.
struct PlanContext<'a> {
    planner: &'a Planner,
    view: &'a View,
    name: &'a str,
    task: Option<&'a Task>,
}

/// Runs until `stop` is cancelled.
pub(crate) async fn run(
    copies: Arc<ReplicatedVolumes>,
    status: &StatusHandle,
    stop: CancellationToken,
) {
    let (view, mut watch) = copies.store.watch();
    let mut planner = Planner {
        copies: Arc::clone(&copies),
        users: VolumeUsers::default(),
        away: BTreeMap::new(),
    };
    for task in view.tasks() {
        planner.users.apply(task);
    }
    view.nodes().for_each(|node| planner.note_node(node));
    let known: Vec<String> = copies.assignments.borrow().keys().cloned().collect();
    let all = view.volumes().map(|volume| volume.id.clone());
    all.chain(known).for_each(|id| copies.note_volume(&id));
    drop(view);
    let mut wake = Some(Instant::now());
    loop {
        let marked = std::mem::take(&mut copies.heard.lock().marked);
        for id in marked {
            let write = |tx: &mut Tx| planner.write(tx, &id);
            if planner.is_due(&copies.store.view(), &id)
                && let Err(error) = copies.store.update(write).await
            {
                debug!(%error, "storing the replica set of a volume failed, retrying");
                wake = Some(Instant::now() + WRITE_RETRY_DELAY);
            }
            copies.note_problem(&id);
        }
        status.succeeded();
        tokio::select! {
            () = stop.cancelled() => return,
            () = copies.news.notified() => {}
            event = watch.recv() => match event {
                Some(event) if planner.observe(&event) => wake = Some(Instant::now()),
                Some(_) => {}
                None => return,
            },
            () = tokio::time::sleep_until(wake.unwrap_or_else(Instant::now)), if wake.is_some() => {
                let all: Vec<String> = copies.assignments.borrow().keys().cloned().collect();
                copies.heard.lock().marked.extend(all);
                let now = Instant::now();
                wake = planner.away.values().copied().filter(|at| *at > now).min();
            }
        }
    }
}

impl Planner {
    /// Marks what an event concerns. Returns whether that may be any volume.
    fn observe(&mut self, event: &Event) -> bool {
        let is_removal = matches!(event, Event::Removed(_));
        match event.object() {
            Some(Object::Task(task)) if !task.volumes.is_empty() => {
                match is_removal {
                    true => self.users.forget(task),
                    false => self.users.apply(task),
                };
                let volumes = task.volumes.iter().map(|volume| volume.id.clone());
                self.copies.heard.lock().marked.extend(volumes);
            }
            Some(Object::Volume(volume)) => self.copies.note_volume(&volume.id),
            Some(Object::Node(node)) if is_removal => {
                self.away.remove(&node.id);
                self.copies.heard.lock().addrs.remove(&node.id);
                self.copies.heard.lock().lost_writes.remove(&node.id);
                return true;
            }
            Some(Object::Node(node)) => {
                self.note_node(node);
                return !matches!(event, Event::Updated { old: Object::Node(old), .. }
                    if !affects_tasks(old, node));
            }
            _ if RestoredNodes::name_in(event).is_some() => {
                let view = self.copies.store.view();
                view.volumes()
                    .for_each(|it| self.copies.note_volume(&it.id));
                // Nodes that have sent their inventories get their assignments.
                self.copies.assignments.send_modify(|_| {});
            }
            _ => {}
        }
        false
    }

    fn note_node(&mut self, node: &Node) {
        if nodes::state(node) == State::Down || availability(node) == Availability::Drain {
            let away = self.away.entry(node.id.clone());
            away.or_insert_with(|| Instant::now() + AWAY_DELAY);
        } else {
            self.away.remove(&node.id);
        }
    }

    /// The replica set that a volume should have, if that is another one. The inner none: the volume is to be
    /// forgotten.
    fn change(&self, view: &View, id: &str) -> Option<Option<ReplicaSet>> {
        let volume = view.volume(id)?;
        let (replica_set, copies) = read(volume)?;
        let mut tasks = self.users.of(id).filter_map(|(task, _)| view.task(task));
        let task = tasks.find(|task| task.wanted_state() <= TaskState::Complete);
        let task = task.map(|task| &**task);
        let mut next = replica_set.clone();
        next.siblings = siblings(view, id, task, &replica_set);
        next.is_sync_by_default |= self.can_become_synchronous(view, volume, &replica_set);
        let shared = shared_nodes(view, id, &next).unwrap_or_default();
        let situation = Situation {
            shared: &shared,
            copies: usize::from(copies),
            is_removed: volume.pending_delete,
            task: task.map(|task| (task.id.as_str(), task.node_id.as_str())),
            reports: &self.copies.reports(id),
            swarm: &PlanContext {
                planner: self,
                view,
                name: volume.name(),
                task,
            },
        };
        let next = situation.next(next);
        (next != Some(replica_set)).then_some(next)
    }

    /// Whether a volume from an earlier release can get the default mode now, which needs a remount.
    fn can_become_synchronous(
        &self,
        view: &View,
        volume: &Volume,
        replica_set: &ReplicaSet,
    ) -> bool {
        if !nodes::awaits_default_mode(view, volume) {
            return false;
        }
        let tasks = || {
            self.users
                .of(&volume.id)
                .filter_map(|(task, _)| view.task(task))
        };
        let is_stopping = |task: &&Arc<Task>| task.wanted_state() > TaskState::Complete;
        // The task of a primary that has failed counts as running for a long time.
        let is_stopped_on_purpose = tasks().filter(is_stopping).any(|task| {
            task.observed_state() == TaskState::Running
                && replica_set.primary() == Some(task.node_id.as_str())
        }) && tasks()
            .all(|task| is_stopping(&task) || task.observed_state() <= TaskState::Ready);
        let is_unused = nodes::service_with(view, volume.name(), None).is_none_or(|service| {
            let mut own = view.tasks_by_service(&service.id);
            own.all(|task| task.wanted_state() > TaskState::Complete && task.has_stopped())
        });
        let reports = self.copies.reports(&volume.id);
        let is_able = |member: &Member| {
            view.node(&member.node)
                .is_some_and(|node| nodes::state(node) == State::Ready)
                && reports
                    .get(&member.node)
                    .is_some_and(|report| report.can_be_synchronous)
        };
        (is_stopped_on_purpose || is_unused)
            && replica_set.conversion.is_none()
            && replica_set
                .members
                .iter()
                .all(|member| member.is_leaving || is_able(member))
            && nodes::check_sync(view).is_ok()
    }

    fn is_due(&self, view: &View, id: &str) -> bool {
        let converts = || !self.copies.conversion_steps(view, id).is_empty();
        inventory::blocker(view, id).is_none() && (self.change(view, id).is_some() || converts())
    }

    fn write(&self, tx: &mut Tx, id: &str) -> Result<(), TxError> {
        self.copies.advance_conversion(tx, id)?;
        match self.change(tx, id) {
            None => Ok(()),
            Some(None) => tx.remove_volume(id).map(drop),
            Some(Some(replica_set)) => write(tx, id, &replica_set),
        }
    }
}

/// The other replicated volumes of a volume's task. Without a task they stay, as long as they name this one too.
fn siblings(view: &View, id: &str, task: Option<&Task>, replica_set: &ReplicaSet) -> Vec<String> {
    let mut all: Vec<String> = match task {
        Some(task) => task.volumes.iter().map(|it| it.id.clone()).collect(),
        None => replica_set.siblings.clone(),
    };
    all.retain(|other| {
        let Some(volume) = view.volume(other).filter(|_| other != id) else {
            return false;
        };
        match ReplicaSet::of(volume) {
            Ok(Some(state)) => task.is_some() || state.siblings.iter().any(|sibling| sibling == id),
            Ok(None) => false,
            // Otherwise this volume could fail over without it.
            Err(_) => true,
        }
    });
    all.sort();
    all.dedup();
    all
}

/// The nodes for the replicas of a consistency group, first those that have this volume. The volume with the lowest id
/// chooses them.
fn shared_nodes(view: &View, id: &str, replica_set: &ReplicaSet) -> Option<Vec<String>> {
    let first = replica_set.siblings.first().filter(|it| it.as_str() < id)?;
    let (first, _) = read(view.volume(first)?)?;
    let replicas = first.members.iter().filter(|it| {
        !it.is_leaving && !it.is_down && it.failure.is_none() && first.primary() != Some(&it.node)
    });
    let mut nodes: Vec<String> = replicas.map(|it| it.node.clone()).collect();
    nodes.sort_by_key(|node| !replica_set.has(node));
    Some(nodes)
}

/// Stores a volume's replica set.
pub(super) fn write(tx: &mut Tx, id: &str, replica_set: &ReplicaSet) -> Result<(), TxError> {
    let before = tx.volume(id).and_then(|it| read(it)).map(|it| it.0);
    let volume = tx.edit_volume(id, |volume| replica_set.write(volume))?;
    let snapshot_time = |replica_set: &ReplicaSet| Some(replica_set.failover.as_ref()?.at);
    let now = snapshot_time(replica_set);
    if now.is_some() && before.as_ref().and_then(snapshot_time) != now {
        warn!(
            volume.name = volume.name(),
            node.id = replica_set.primary(),
            "volume failed over to a replica, without the unreplicated changes of its lost primary"
        );
    }
    Ok(())
}

impl Surroundings for PlanContext<'_> {
    fn node(&self, id: &str) -> Option<NodeFacts> {
        let node = self.view.node(id)?;
        let away = self.planner.away.get(id);
        Some(NodeFacts {
            host: nodes::host(node).to_owned(),
            addr: self.planner.copies.heard.lock().addrs.get(id).copied(),
            architecture: nodes::architecture(node).to_owned(),
            is_down: nodes::state(node) == State::Down,
            is_drained: availability(node) == Availability::Drain,
            is_spent: nodes::blocker(node).is_some()
                || away.is_some_and(|at| *at <= Instant::now()),
        })
    }

    fn has_siblings(&self, replica_set: &ReplicaSet, node: &str, own: &Report) -> Option<bool> {
        let siblings = replica_set
            .siblings
            .iter()
            .filter_map(|id| self.view.volume(id));
        let mut has_all = true;
        for volume in siblings.filter(|it| !it.pending_delete) {
            let sibling = (&read(volume)?.0, &self.planner.copies.reports(&volume.id));
            has_all &= group::continues_on(sibling, replica_set.primary()?, (node, own))?;
        }
        Some(has_all)
    }

    /// One on which the task can run, that has the task's other volumes, or the fewest.
    fn spare(&self, wanting: &ReplicaSet) -> Option<String> {
        let (mut counts, mut siblings) = (BTreeMap::<String, usize>::new(), BTreeSet::new());
        for volume in self
            .view
            .volumes()
            .filter(|it| replica_set::is_replicated(it))
        {
            for member in read(volume).into_iter().flat_map(|(it, _)| it.members) {
                if wanting.siblings.contains(&volume.id) {
                    siblings.insert(member.node.clone());
                }
                *counts.entry(member.node).or_default() += 1;
            }
        }
        // After a conversion the task is scheduled only when the volume is ready.
        let service = nodes::service_with(self.view, self.name, None);
        let feasibility = service.map(|it| Feasibility::of(self.view, it));
        let spec = match self.task {
            Some(task) => task.spec.as_deref(),
            None => service.and_then(|it| it.spec.as_ref()?.task.as_deref()),
        };
        let candidates = self.view.nodes().filter(|node| {
            nodes::state(node) == State::Ready
                && availability(node) == Availability::Active
                && nodes::can_have(node, &wanting.architecture)
                && wanting.member(&node.id).is_none()
        });
        let best = candidates.min_by_key(|node| {
            let is_unfit = spec.is_some_and(|spec| !meets_constraints(node, spec));
            let count = counts.get(&node.id).copied().unwrap_or(0);
            let is_refused = feasibility.as_ref().is_some_and(|it| !it.accepts(node));
            (is_unfit, !siblings.contains(&node.id), is_refused, count)
        });
        best.map(|node| node.id.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_volume_whose_state_cannot_be_decoded_stays_in_its_consistency_group() {
        let store = skep_store::Store::in_memory();
        let volume = nodes::tests::undecodable_volume();
        store.update(|tx| tx.create_volume(volume)).await.unwrap();
        let own = ReplicaSet {
            siblings: vec!["v1".to_owned(), "removed".to_owned()],
            ..ReplicaSet::default()
        };
        assert_eq!(siblings(&store.view(), "v2", None, &own), ["v1"]);
    }
}
