//! The stage that attaches volumes to the nodes of their tasks, and detaches them from others. It also takes the tasks
//! off volumes that are drained, and off nodes on which their replicated volume has failed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use skep_lease::{ReplicaSet, VolumeRecord as _};
use skep_objects::swarmkit::volume_spec::VolumeAvailability;
use skep_objects::swarmkit::{Task, TaskState, Volume};
use skep_objects::volume_notes::{self, Note};
use skep_store::{Event, Object, StoreObject, TxError, View};

use super::publishing::{self, NodePresence};
use super::replicated;
use super::users::VolumeUsers;
use crate::clock::{Moment, MonotonicTime};
use crate::node_change::is_down;
use crate::pass::{Pass, Stage};
use crate::transitions::{self, Owner};

/// How long a node must be down before its volumes are detached from it. Until then it may unmount them itself, which
/// loses nothing that its tasks have written.
pub const LOST_NODE_DELAY: Duration = Duration::from_secs(60);

/// The volumes' stage.
#[derive(Debug, Default)]
pub struct VolumePublisher {
    users: VolumeUsers,
    /// Volumes to look at.
    marked: BTreeSet<String>,
    /// Nodes that are down, with the time from which they count as lost.
    away: BTreeMap<String, MonotonicTime>,
    lost: BTreeSet<String>,
}

impl VolumePublisher {
    fn presence(&self, view: &View, node: &str) -> NodePresence {
        if view.node(node).is_none() {
            NodePresence::Gone
        } else if self.lost.contains(node) {
            NodePresence::Lost
        } else if self.away.contains_key(node) {
            NodePresence::Away
        } else {
            NodePresence::Here
        }
    }

    fn note_node(&mut self, id: &str, view: &View, now: Moment) {
        match view.node(id) {
            Some(node) if is_down(node) => {
                if !self.lost.contains(id) {
                    let since = node.meta.as_ref().and_then(|meta| meta.updated_at.as_ref());
                    let waited = since.map_or(Duration::ZERO, |since| now.since(since));
                    let rest = LOST_NODE_DELAY.saturating_sub(waited);
                    let at = now.monotonic + rest;
                    self.away.entry(id.to_owned()).or_insert(at);
                }
            }
            _ => {
                self.away.remove(id);
                self.lost.remove(id);
            }
        }
    }

    /// Marks the volumes that are attached to a node, or that its tasks wait for.
    fn mark_node(&mut self, id: &str, view: &View) {
        let attached = |volume: &&Arc<Volume>| {
            let mut entries = volume.publish_status.iter();
            entries.any(|entry| entry.node_id == id)
        };
        let attached = view.volumes().filter(attached);
        self.marked.extend(attached.map(|volume| volume.id.clone()));
        self.marked.extend(self.users.on_node(id).cloned());
    }

    fn give_up_lost_nodes(&mut self, pass: &mut Pass<'_>) {
        let now = pass.now.monotonic;
        let due = self.away.iter().filter(|(_, at)| **at <= now);
        let due: Vec<String> = due.map(|(id, _)| id.clone()).collect();
        for id in due {
            self.away.remove(&id);
            self.lost.insert(id.clone());
            self.mark_node(&id, pass.tx);
        }
        if pass.tx.count::<Volume>() > 0
            && let Some(next) = self.away.values().min()
        {
            pass.wake_at(*next);
        }
    }

    /// Rejects the tasks that cannot keep a volume or get it. The orchestrator replaces them.
    fn evict(&self, volume: &Volume, pass: &mut Pass<'_>) -> Result<(), TxError> {
        const MESSAGE: &str = "task rejected by volume enforcer";
        let now = pass.now;
        for (id, _) in self.users.of(&volume.id) {
            if let Some(text) = pass.tx.task(id).and_then(|task| eviction(volume, task)) {
                pass.tx.edit_task(id, |task| {
                    let owner = Owner::ConstraintEnforcer;
                    if transitions::advance(task, owner, TaskState::Rejected, MESSAGE, now) {
                        transitions::explain(task, &text, now);
                    }
                })?;
            }
        }
        Ok(())
    }
}

/// Why a task has to give up a volume, if it has to.
fn eviction(volume: &Volume, task: &Task) -> Option<String> {
    if task.wanted_state() > TaskState::Complete {
        return None;
    }
    if volume.spec.as_ref()?.availability() == VolumeAvailability::Drain {
        return Some(format!("volume {} is drained", volume.name()));
    }
    let replica_set = match ReplicaSet::of(volume) {
        Ok(state) => state?,
        // Its node gets no lease, so the task would wait without a reason. One whose container may run is left alone.
        Err(error) => {
            let has_not_started = task.observed_state() < TaskState::Starting;
            return has_not_started.then(|| format!("volume {}: {error}", volume.name()));
        }
    };
    let member = replica_set
        .unusable()
        .find(|it| *it.node == *task.node_id)?;
    let is_waiting = task.observed_state() < TaskState::Running;
    // A node whose disk has failed may be unable to report that its task has ended.
    let has_failed_over = replica_set.is_made && member.taken_at.is_some();
    (is_waiting || has_failed_over).then(|| replicated::failed_on(volume.name(), member))
}

impl Stage for VolumePublisher {
    fn name(&self) -> &'static str {
        "volume publisher"
    }

    fn load(&mut self, view: &View, now: Moment) {
        *self = Self::default();
        for task in view.tasks() {
            self.users.apply(task);
        }
        for node in view.nodes() {
            self.note_node(&node.id, view, now);
        }
        self.marked = view.volumes().map(|volume| volume.id.clone()).collect();
    }

    fn observe(&mut self, event: &Event, view: &View, now: Moment) {
        match event.object() {
            Some(Object::Task(task)) if !task.volumes.is_empty() => {
                let changed = match view.task(&task.id) {
                    Some(task) => self.users.apply(task),
                    None => self.users.forget(task),
                };
                if changed {
                    let volumes = task.volumes.iter().map(|attachment| attachment.id.clone());
                    self.marked.extend(volumes);
                }
            }
            Some(Object::Node(node)) => {
                let before = self.presence(view, &node.id);
                self.note_node(&node.id, view, now);
                let after = self.presence(view, &node.id);
                if before != after || after == NodePresence::Gone {
                    self.mark_node(&node.id, view);
                }
            }
            Some(Object::Volume(volume)) => drop(self.marked.insert(volume.id.clone())),
            _ => {}
        }
    }

    fn plan(&mut self, pass: &mut Pass<'_>) -> Result<(), TxError> {
        self.give_up_lost_nodes(pass);
        while let Some(id) = self.marked.first().cloned() {
            if pass.is_full() {
                return Ok(());
            }
            self.marked.remove(&id);
            let Some(volume) = pass.tx.volume(&id).cloned() else {
                continue;
            };
            self.evict(&volume, pass)?;
            let users = self.users.of(&id).map(|(_, user)| user.node.as_str());
            let view: &View = pass.tx;
            let presence = |node: &str| self.presence(view, node);
            let status = publishing::next_status(&volume, &users.collect(), presence);
            let has_node = |node: &str| status.iter().any(|entry| entry.node_id == node);
            let before = volume.publish_status.iter();
            let before = before.map(|entry| entry.node_id.as_str());
            let gone: Vec<&str> = before.filter(|node| !has_node(node)).collect();
            pass.tx.edit_volume(&id, |volume| {
                volume.publish_status = status;
                for node in gone {
                    volume_notes::write(volume, Note::NodeName(node), None);
                }
            })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::TaskStatus;

    use super::*;

    #[test]
    fn an_undecodable_state_rejects_only_tasks_that_have_not_started() {
        let why = |state| {
            let task = Task {
                status: Some(TaskStatus::with_state(state)),
                ..Task::default()
            };
            eviction(&replicated::tests::undecodable_volume(), &task)
        };
        assert!(
            why(TaskState::Preparing)
                .unwrap()
                .contains("cannot be decoded")
        );
        assert_eq!(why(TaskState::Running), None);
    }
}
