//! Groups of tasks with cluster volumes. Their placement depends on volumes and on each other's tasks, so
//! they are retried whenever one of these changes.

use std::collections::BTreeSet;
use std::sync::Arc;

use skep_objects::swarmkit::Task;
use skep_objects::task_state::FailedStep;
use skep_store::View;

use super::volumes::{VolumeChoices, cluster_mounts};
use super::{GroupKey, Scheduler, group_key};
use crate::pass::Pass;
use crate::volumes::VolumeUsers;

/// Tasks that have cluster volumes, or wait for them.
#[derive(Debug, Default)]
pub(super) struct VolumeGroups {
    users: VolumeUsers,
    /// Groups of waiting tasks that want volumes.
    groups: BTreeSet<GroupKey>,
    /// The same for tasks whose node was chosen when they were created.
    preassigned: BTreeSet<String>,
}

impl VolumeGroups {
    /// Forgets a group that has no waiting task.
    pub(super) fn forget(&mut self, key: &GroupKey) {
        self.groups.remove(key);
    }
}

impl Scheduler {
    /// The volumes available to the tasks of a group. None if they need no cluster volume.
    pub(super) fn volume_choices(
        &mut self,
        key: &GroupKey,
        task: &Task,
        view: &View,
    ) -> Option<Arc<VolumeChoices>> {
        let mounts = cluster_mounts(task, view);
        if mounts.is_empty() {
            return None;
        }
        self.volume_groups.groups.insert(key.clone());
        let users = &self.volume_groups.users;
        Some(Arc::new(VolumeChoices::of(view, &mounts, users)))
    }

    /// The same for a task that has a node already.
    pub(super) fn preassigned_choices(
        &mut self,
        task: &Task,
        view: &View,
    ) -> Option<Arc<VolumeChoices>> {
        let mounts = cluster_mounts(task, view);
        if mounts.is_empty() {
            return None;
        }
        self.volume_groups.preassigned.insert(task.id.clone());
        let users = &self.volume_groups.users;
        Some(Arc::new(VolumeChoices::of(view, &mounts, users)))
    }

    /// The choices to try first for a task with replicated volumes.
    pub(super) fn preferred_choices(
        &mut self,
        volumes: Option<&VolumeChoices>,
        task: &Task,
        pass: &Pass<'_>,
    ) -> Vec<VolumeChoices> {
        let Some(volumes) = volumes.filter(|it| it.has_replicated()) else {
            return Vec::new();
        };
        // A command that keeps exiting would do so on any node, and is no reason to copy its volumes.
        if has_command_failed(pass.tx, &task.service_id) {
            return volumes.preferred(&BTreeSet::new());
        }
        let service = self.cluster.service_index(&task.service_id);
        let faulty = self
            .cluster
            .faulty_nodes(service, group_key(task).1, pass.now.monotonic);
        let faulty = faulty.into_keys().filter_map(|it| self.cluster.node(it));
        volumes.preferred(&faulty.map(|it| it.node.id.clone()).collect())
    }

    /// Whether more tasks of a group with volumes can be placed at once.
    pub(super) fn has_more_with_volumes(&self, key: &GroupKey) -> bool {
        self.volume_groups.groups.contains(key)
            && self.waiting.contains_key(key)
            && !self.blocked.contains(key)
    }

    /// Records which volumes a task uses. `exists` is false for a task that was deleted.
    pub(super) fn note_volumes(&mut self, task: &Task, exists: bool) {
        let users = &mut self.volume_groups.users;
        let changed = match exists {
            true => users.apply(task),
            false => users.forget(task),
        };
        if changed {
            self.wake_volume_groups();
        }
    }

    /// Schedules a retry of all groups with volumes.
    pub(super) fn wake_volume_groups(&mut self) {
        for key in &self.volume_groups.groups {
            if self.blocked.contains(key) {
                self.blocked.remove(key);
                self.ready.insert(key.clone());
            }
        }
        for id in std::mem::take(&mut self.volume_groups.preassigned) {
            let mut stuck = self.blocked_preassigned.values_mut();
            if stuck.any(|tasks| tasks.remove(&id)) {
                self.preassigned.insert(id);
            }
        }
        self.blocked_preassigned
            .retain(|_, tasks| !tasks.is_empty());
    }
}

/// Whether the service's last task failed after its node had started it.
fn has_command_failed(view: &View, service: &str) -> bool {
    let ended = view.tasks_by_service(service).filter(|it| it.has_stopped());
    let last = ended.max_by_key(|it| {
        it.meta
            .as_ref()
            .and_then(|it| it.created_at)
            .map(|it| (it.seconds, it.nanos))
    });
    last.is_some_and(|it| it.failed_step() == Some(FailedStep::Run))
}
