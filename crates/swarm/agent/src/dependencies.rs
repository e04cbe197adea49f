//! Secrets, configs and volumes of this node's tasks. They are only in memory, so that no secret
//! reaches the disk. Managers may send the same object several times.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use skep_objects::swarmkit::assignment::Item;
use skep_objects::swarmkit::{Config, Secret, VolumeAssignment};

/// The objects, shared by all tasks of the node. Clones share them too.
#[derive(Clone, Default)]
pub struct Dependencies {
    inner: Arc<Mutex<DependencySets>>,
}

#[derive(Default)]
struct DependencySets {
    secrets: BTreeMap<String, Arc<Secret>>,
    configs: BTreeMap<String, Arc<Config>>,
    volumes: BTreeMap<String, Arc<VolumeAssignment>>,
}

impl std::fmt::Debug for Dependencies {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let sets = self.lock();
        f.debug_struct("Dependencies")
            .field("secrets", &sets.secrets.keys())
            .field("configs", &sets.configs.keys())
            .field("volumes", &sets.volumes.keys())
            .finish()
    }
}

impl Dependencies {
    /// For a task that no manager has assigned.
    #[must_use]
    pub fn of(secrets: Vec<Secret>, configs: Vec<Config>) -> Self {
        let secrets = secrets.into_iter().map(Item::Secret);
        let items = secrets.chain(configs.into_iter().map(Item::Config));
        let all = Self::default();
        all.apply(true, items.map(|item| (item, true)).collect());
        all
    }

    fn lock(&self) -> MutexGuard<'_, DependencySets> {
        self.inner.lock()
    }

    /// Returns a secret for a task. A secret driver may create a different one for each task.
    pub fn secret(&self, task_id: &str, secret_id: &str) -> Option<Arc<Secret>> {
        let sets = self.lock();
        let own = sets.secrets.get(&format!("{secret_id}.{task_id}"));
        own.or_else(|| sets.secrets.get(secret_id)).cloned()
    }

    /// Returns a config.
    pub fn config(&self, config_id: &str) -> Option<Arc<Config>> {
        self.lock().configs.get(config_id).cloned()
    }

    /// Returns a cluster volume.
    pub fn volume(&self, volume_id: &str) -> Option<Arc<VolumeAssignment>> {
        self.lock().volumes.get(volume_id).cloned()
    }

    /// Applies the changes of a message: each object is set (true) or removed (false). A complete
    /// message replaces all objects. Readers see either all changes or none.
    pub(crate) fn apply(&self, is_complete: bool, changes: Vec<(Item, bool)>) {
        let mut sets = self.lock();
        if is_complete {
            *sets = DependencySets::default();
        }
        changes
            .into_iter()
            .for_each(|(item, is_set)| sets.apply(item, is_set));
    }

    /// Removes all objects.
    pub(crate) fn clear(&self) {
        *self.lock() = DependencySets::default();
    }
}

impl DependencySets {
    fn apply(&mut self, item: Item, is_set: bool) {
        match item {
            Item::Secret(secret) => put(&mut self.secrets, secret.id.clone(), secret, is_set),
            Item::Config(config) => put(&mut self.configs, config.id.clone(), config, is_set),
            Item::Volume(volume) => put(&mut self.volumes, volume.id.clone(), volume, is_set),
            Item::Task(_) => {}
        }
    }
}

fn put<T>(set: &mut BTreeMap<String, Arc<T>>, id: String, object: T, is_set: bool) {
    if is_set {
        set.insert(id, Arc::new(object));
    } else {
        set.remove(&id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secret(id: &str) -> Item {
        Item::Secret(Secret {
            id: id.to_owned(),
            ..Secret::default()
        })
    }

    #[test]
    fn a_complete_message_takes_the_place_of_what_there_was_in_one_step() {
        let dependencies = Dependencies::default();
        dependencies.apply(true, vec![(secret("kept"), true), (secret("gone"), true)]);
        let held = dependencies.lock();
        std::thread::scope(|scope| {
            let again = scope.spawn(|| dependencies.apply(true, vec![(secret("kept"), true)]));
            let looks = scope.spawn(|| dependencies.secret("t", "kept").is_some());
            drop(held);
            assert!(looks.join().unwrap(), "it is never missing");
            again.join().unwrap();
        });
        assert!(dependencies.secret("t", "gone").is_none());
        dependencies.apply(false, vec![(secret("kept"), false)]);
        assert!(dependencies.secret("t", "kept").is_none());
    }
}
