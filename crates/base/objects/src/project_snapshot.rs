//! Lets a rollback restore the [project files](crate::project_files) of a spec from Docker's CLI, which stores none.
//!
//! The manager lists the mounts that have lost their files in a label, and nodes keep a snapshot of what the tasks start with.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::PROJECT_SNAPSHOT_LABEL;
use crate::project_files::{WRITABLE, bind_mounts, flags, mark_restored};
use crate::swarmkit::{ContainerSpec, Mount, ServiceSpec};

/// The value of [`PROJECT_SNAPSHOT_LABEL`], as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProjectSnapshot {
    /// Its name. Hooks and one-off tasks use the snapshots of their service.
    pub service: String,
    /// The time of the update that replaced the tasks, in milliseconds.
    pub id: i64,
    /// By the target of each mount, whether any service can write to its source.
    pub mounts: BTreeMap<String, bool>,
    /// Tasks get the snapshot instead of the node's files.
    pub is_restored: bool,
}

impl ProjectSnapshot {
    /// `None` without a valid label.
    #[must_use]
    pub fn of_container(spec: &ContainerSpec) -> Option<Self> {
        serde_json::from_str(spec.labels.get(PROJECT_SNAPSHOT_LABEL)?).ok()
    }

    #[must_use]
    pub fn of(spec: &ServiceSpec) -> Option<Self> {
        Self::of_container(spec.container_spec()?)
    }

    /// Removes the label if there are no mounts.
    fn write(&self, spec: &mut ServiceSpec) {
        let Some(container) = spec.task.as_mut().and_then(|it| it.container_spec_mut()) else {
            return;
        };
        match serde_json::to_string(self)
            .ok()
            .filter(|_| !self.mounts.is_empty())
        {
            Some(json) => container
                .labels
                .insert(PROJECT_SNAPSHOT_LABEL.to_owned(), json),
            None => container.labels.remove(PROJECT_SNAPSHOT_LABEL),
        };
    }
}

/// Sets the label in a client's update. It gets the `new_id` only if the tasks are replaced anyway, or a rollback ends.
pub fn label_update(new: &mut ServiceSpec, old: &ServiceSpec, new_id: i64) {
    let before = ProjectSnapshot::of(old);
    let Some((container, old_container)) = new.container_spec().zip(old.container_spec()) else {
        return;
    };
    let is_shared = |mount: &Mount| {
        let (_, files) = bind_mounts(old_container)
            .find(|it| it.0.source == mount.source && it.0.target == mount.target)?;
        let was_shared = match files {
            Some(files) => flags(files) & WRITABLE != 0,
            None => *before.as_ref()?.mounts.get(&mount.target)?,
        };
        Some(was_shared || !mount.readonly)
    };
    let without_files = bind_mounts(container).filter(|it| it.1.is_none());
    let mounts: BTreeMap<_, _> = without_files
        .filter_map(|(it, _)| Some((it.target.clone(), is_shared(it)?)))
        .collect();
    if mounts.is_empty() && before.is_none() {
        return;
    }
    let kept = before.filter(|it| match it.is_restored {
        // `service update` sends the label back, and `stack deploy` does not.
        true => ProjectSnapshot::of(new).as_ref() == Some(it),
        false => comparable(new) == comparable(old),
    });
    let snapshot = ProjectSnapshot {
        service: old
            .annotations
            .as_ref()
            .map(|it| it.name.to_string())
            .unwrap_or_default(),
        id: kept.as_ref().map_or(new_id, |it| it.id),
        mounts,
        is_restored: kept.is_some_and(|it| it.is_restored),
    };
    snapshot.write(new);
}

/// A change of it replaces the tasks.
fn comparable(spec: &ServiceSpec) -> Option<(ContainerSpec, u64)> {
    let mut container = spec.container_spec()?.clone();
    container.labels.remove(PROJECT_SNAPSHOT_LABEL);
    (container.pull_options, container.image_resolution) = (None, None);
    Some((container, spec.task.as_ref()?.force_update))
}

/// Does nothing to a spec without the label.
pub fn set_restored(spec: &mut ServiceSpec, is_restored: bool) {
    if let Some(snapshot) = ProjectSnapshot::of(spec) {
        ProjectSnapshot {
            is_restored,
            ..snapshot
        }
        .write(spec);
    }
}

/// For the rollback of a service. Between two specs from Docker's CLI it restores no files, as in Docker.
#[must_use]
pub fn rolled_back(mut previous: ServiceSpec, undone: Option<&ServiceSpec>) -> ServiceSpec {
    if undone.and_then(ProjectSnapshot::of).is_none() {
        set_restored(&mut previous, true);
    }
    if let Some(undone) = undone {
        mark_restored(&mut previous, undone);
    }
    previous
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::swarmkit::{
        FileTarget, SecretReference, TaskSpec, secret_reference::Target, task_spec::Runtime,
    };

    /// It mounts `/conf` from the project and `/etc` from the node.
    fn spec(image: &str, has_files: bool) -> ServiceSpec {
        let bind = |path: &str| Mount {
            source: path.into(),
            target: path.into(),
            ..Mount::default()
        };
        let file = FileTarget {
            name: "project:///conf".into(),
            ..FileTarget::default()
        };
        let files = SecretReference {
            target: Some(Target::File(file)),
            ..SecretReference::default()
        };
        let container = ContainerSpec {
            image: image.into(),
            mounts: vec![bind("/conf"), bind("/etc")],
            secrets: Vec::from_iter(has_files.then_some(files)),
            ..ContainerSpec::default()
        };
        let task = TaskSpec {
            runtime: Some(Runtime::Container(container)),
            ..TaskSpec::default()
        };
        ServiceSpec {
            task: Some(task.into()),
            ..ServiceSpec::default()
        }
    }

    fn update(mut new: ServiceSpec, old: &ServiceSpec, id: i64) -> ServiceSpec {
        label_update(&mut new, old, id);
        new
    }

    fn state(spec: &ServiceSpec) -> Option<(i64, bool)> {
        ProjectSnapshot::of(spec).map(|it| (it.id, it.is_restored))
    }

    #[test]
    fn only_mounts_that_have_lost_their_files_are_listed() {
        let first = update(spec("a", false), &spec("a", true), 1);
        assert_eq!(
            ProjectSnapshot::of(&first).unwrap().mounts,
            BTreeMap::from([("/conf".to_owned(), true)])
        );
        assert_eq!(state(&update(spec("b", false), &spec("a", false), 2)), None);
        assert_eq!(state(&update(spec("a", true), &first, 2)), None);
    }

    #[test]
    fn dockers_own_updates_and_rollbacks_replace_no_more_tasks_and_restore_nothing() {
        let first = update(spec("a", false), &spec("a", true), 1);
        assert_eq!(update(spec("a", false), &first, 2), first);
        let second = update(spec("b", false), &first, 3);
        assert_eq!(state(&second), Some((3, false)));
        assert_eq!(rolled_back(first.clone(), Some(&second)), first);
    }

    #[test]
    fn a_rollback_lasts_until_the_next_deployment() {
        let released = spec("a", true);
        let restored = rolled_back(update(spec("a", false), &released, 1), Some(&released));
        let mut forced = restored.clone();
        forced.task.as_mut().unwrap().force_update += 1;
        assert_eq!(state(&update(forced, &restored, 2)), Some((1, true)));
        assert_eq!(
            state(&update(spec("a", false), &restored, 3)),
            Some((3, false))
        );
    }
}
