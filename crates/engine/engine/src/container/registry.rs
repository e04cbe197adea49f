//! Finds containers by id, name, or unique id prefix.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use parking_lot::RwLock;
use skep_objects::ErrorKind;

use super::Container;
use crate::error::{EngineError, Result};
use crate::events::Events;

/// The containers of this host.
#[derive(Debug)]
pub(crate) struct Containers {
    index: RwLock<Index>,
    /// Where the events of containers go.
    pub events: Events,
}

#[derive(Debug, Default)]
struct Index {
    by_id: BTreeMap<String, Arc<Container>>,
    /// Name to id; a name is taken before its container exists.
    names: HashMap<String, String>,
}

impl Containers {
    pub(crate) fn new(events: Events) -> Self {
        Self {
            index: RwLock::default(),
            events,
        }
    }

    fn read(&self) -> parking_lot::RwLockReadGuard<'_, Index> {
        self.index.read()
    }

    fn write(&self) -> parking_lot::RwLockWriteGuard<'_, Index> {
        self.index.write()
    }

    pub(crate) fn find(&self, reference: &str) -> Result<Arc<Container>> {
        let index = self.read();
        let bare = reference.strip_prefix('/').unwrap_or(reference);
        if let Some(container) = index.by_id.get(bare) {
            return Ok(container.clone());
        }
        if let Some(container) = index.names.get(bare).and_then(|id| index.by_id.get(id)) {
            return Ok(container.clone());
        }
        if bare.is_empty() {
            return Err(EngineError::no_container(reference));
        }
        let mut matches = index
            .by_id
            .range(bare.to_owned()..)
            .take_while(|(id, _)| id.starts_with(bare));
        match (matches.next(), matches.next()) {
            (Some((_, container)), None) => Ok(container.clone()),
            (Some(_), Some(_)) => Err(EngineError::invalid(format!(
                "Multiple IDs found with provided prefix: {bare}"
            ))),
            (None, _) => Err(EngineError::no_container(reference)),
        }
    }

    pub(crate) fn get(&self, id: &str) -> Option<Arc<Container>> {
        self.read().by_id.get(id).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Container>> {
        self.read().by_id.values().cloned().collect()
    }

    /// Takes `name` for `id`.
    pub(crate) fn reserve(&self, name: &str, id: &str) -> Result<()> {
        let mut index = self.write();
        if let Some(owner) = index.names.get(name) {
            return Err(EngineError::refused(
                ErrorKind::Conflict,
                format!(
                    "Conflict. The container name \"/{name}\" is already in use by container \"{owner}\". \
                     Choose another name, or remove that container."
                ),
            ));
        }
        index.names.insert(name.to_owned(), id.to_owned());
        Ok(())
    }

    /// Gives `name` back if it is `id`'s.
    pub(crate) fn release(&self, name: &str, id: &str) {
        let mut index = self.write();
        if index.names.get(name).is_some_and(|owner| owner == id) {
            index.names.remove(name);
        }
    }

    pub(crate) fn insert(&self, container: Container) -> Arc<Container> {
        let container = Arc::new(container);
        self.write()
            .by_id
            .insert(container.id.clone(), container.clone());
        container
    }

    pub(crate) fn remove(&self, id: &str) {
        let mut index = self.write();
        index.by_id.remove(id);
        index.names.retain(|_, owner| owner != id);
    }
}
