//! Groups of tasks with cluster volumes. Their placement depends on volumes and on each other's tasks, so
//! they are retried whenever one of these changes.

use std::collections::BTreeSet;
use std::sync::Arc;

use skep_objects::swarmkit::Task;
use skep_store::View;

use super::volumes::{VolumeChoices, cluster_mounts};
use super::{GroupKey, Scheduler};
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
