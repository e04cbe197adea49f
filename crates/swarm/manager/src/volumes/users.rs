//! Which tasks use which volume, and on which nodes.

use std::collections::BTreeMap;

use skep_objects::Text;
use skep_objects::swarmkit::task_spec::Runtime;
use skep_objects::swarmkit::{Task, TaskState};

/// A task with a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeUse {
    pub node: Text,
    /// The mount is not read-only.
    pub writes: bool,
}

/// The tasks of each volume. Only tasks that have a node and have not ended count.
#[derive(Debug, Default)]
pub struct VolumeUsers(BTreeMap<String, BTreeMap<String, VolumeUse>>);

impl VolumeUsers {
    /// Records a task's current state. Returns whether that changes who uses a volume.
    pub fn apply(&mut self, task: &Task) -> bool {
        if task.volumes.is_empty() {
            return false;
        }
        if !(TaskState::Assigned..=TaskState::Running).contains(&task.observed_state()) {
            return self.forget(task);
        }
        let mut changed = false;
        for attachment in &task.volumes {
            let mut mounts = task.volumes.iter().filter(|it| it.id == attachment.id);
            let user = VolumeUse {
                node: task.node_id.clone(),
                writes: mounts.any(|mount| writes_to(task, &mount.target)),
            };
            let users = self.0.entry(attachment.id.clone()).or_default();
            changed |= users.insert(task.id.clone(), user.clone()) != Some(user);
        }
        changed
    }

    /// Removes a task. Returns whether it used a volume.
    pub fn forget(&mut self, task: &Task) -> bool {
        let mut changed = false;
        for attachment in &task.volumes {
            if let Some(users) = self.0.get_mut(&attachment.id) {
                changed |= users.remove(&task.id).is_some();
                if users.is_empty() {
                    self.0.remove(&attachment.id);
                }
            }
        }
        changed
    }

    /// The tasks that use a volume, by id.
    pub fn of<'a>(&'a self, volume: &str) -> impl Iterator<Item = (&'a String, &'a VolumeUse)> {
        self.0.get(volume).into_iter().flatten()
    }

    /// The volumes that tasks use on a node.
    pub fn on_node<'a>(&'a self, node: &'a str) -> impl Iterator<Item = &'a String> {
        let used = self.0.iter().filter(move |(_, users)| {
            let mut users = users.values();
            users.any(|user| user.node.as_str() == node)
        });
        used.map(|(volume, _)| volume)
    }
}

fn writes_to(task: &Task, target: &str) -> bool {
    let runtime = task.spec.as_ref().and_then(|spec| spec.runtime.as_ref());
    let Some(Runtime::Container(container)) = runtime else {
        return true;
    };
    let mut mounts = container.mounts.iter();
    mounts.any(|mount| mount.target == target && !mount.readonly)
}
