//! The objects of one kind and their indices, as persistent maps. A clone is cheap and shares all
//! data.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use skep_objects::swarmkit::{
    Cluster, Config, Extension, Network, Node, Resource, Secret, Service, Task, Volume,
};

use crate::tables::index::{KeyRef, OwnedKey};
use crate::tables::object::{Id, StoreObject, sealed::TableObject};
use crate::tables::task_locations::{FIRST, TaskLocations};

#[derive(Debug, Clone, Default)]
pub struct Tables {
    pub(crate) nodes: Table<Node>,
    pub(crate) services: Table<Service>,
    pub(crate) networks: Table<Network>,
    pub(crate) tasks: Table<Task>,
    pub(crate) clusters: Table<Cluster>,
    pub(crate) secrets: Table<Secret>,
    pub(crate) resources: Table<Resource>,
    pub(crate) extensions: Table<Extension>,
    pub(crate) configs: Table<Config>,
    pub(crate) volumes: Table<Volume>,
}

#[derive(Debug, Clone)]
pub struct Table<T> {
    objects: OrdMap<Id, Arc<T>>,
    index: OrdSet<(OwnedKey, Id)>,
    locations: TaskLocations,
    /// The first version with the current spec, of objects whose status has changed since. It is not stored.
    spec_since: OrdMap<Id, u64>,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Table {
            objects: OrdMap::new(),
            index: OrdSet::new(),
            locations: TaskLocations::default(),
            spec_since: OrdMap::new(),
        }
    }
}

impl<T: StoreObject + TableObject> Table<T> {
    pub(crate) fn len(&self) -> usize {
        self.objects.len()
    }

    pub(crate) fn get(&self, id: &str) -> Option<&Arc<T>> {
        self.objects.get(id)
    }

    /// The stored id, for objects that refer to it to share.
    pub(crate) fn id(&self, id: &str) -> Option<&Id> {
        self.objects.get_key_value(id).map(|(id, _)| id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<T>> {
        self.objects.values()
    }

    pub(crate) fn objects(&self) -> &OrdMap<Id, Arc<T>> {
        &self.objects
    }

    pub(crate) fn by_id_prefix<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Arc<T>> {
        let from = (
            std::ops::Bound::Included(prefix),
            std::ops::Bound::Unbounded,
        );
        let found = self.objects.range::<_, str>(from);
        found
            .take_while(move |(id, _)| id.starts_with(prefix))
            .map(|(_, object)| object)
    }

    /// The objects with exactly this key, by id.
    pub(crate) fn by_key<'a>(
        &'a self,
        key: &KeyRef<'_>,
    ) -> impl Iterator<Item = &'a Arc<T>> + use<'a, T> {
        let key = key.to_owned_key();
        self.starting_at(key.clone()..)
            .take_while(move |(at, _)| **at == key)
            .map(|(_, o)| o)
    }

    pub(crate) fn starting_at(
        &self,
        keys: std::ops::RangeFrom<OwnedKey>,
    ) -> impl Iterator<Item = (&OwnedKey, &Arc<T>)> {
        let range = (keys.start, FIRST.clone())..;
        self.index
            .range(range)
            .filter_map(|(key, id)| Some((key, self.objects.get::<str>(id)?)))
    }

    /// A service's objects, by slot.
    pub(crate) fn by_service<'a>(
        &'a self,
        service: &str,
    ) -> impl Iterator<Item = &'a Arc<T>> + use<'a, T> {
        self.of(self.locations.of_service(service))
    }

    /// A slot's objects, by id.
    pub(crate) fn by_slot<'a>(
        &'a self,
        service: &str,
        slot: u64,
    ) -> impl Iterator<Item = &'a Arc<T>> + use<'a, T> {
        self.of(self.locations.of_slot(service, slot))
    }

    /// A node's objects, by id.
    pub(crate) fn by_node<'a>(
        &'a self,
        node: &str,
    ) -> impl Iterator<Item = &'a Arc<T>> + use<'a, T> {
        self.of(self.locations.of_node(node))
    }

    fn of<'a, I: Iterator<Item = &'a Id>>(
        &'a self,
        ids: I,
    ) -> impl Iterator<Item = &'a Arc<T>> + use<'a, T, I> {
        ids.filter_map(|id| self.objects.get::<str>(id))
    }

    /// An object of a service in this slot or the nearest one.
    pub(crate) fn near_in_service(&self, service: &str, slot: u64) -> Option<&Arc<T>> {
        self.objects.get::<str>(self.locations.near(service, slot)?)
    }

    /// Whether a stored object is known to have had its current spec since this version.
    pub(crate) fn has_spec_since(&self, stored: &T, version: u64) -> bool {
        let since = self
            .spec_since
            .get(stored.id())
            .copied()
            .unwrap_or(stored.version());
        (since..=stored.version()).contains(&version)
    }

    /// Adds an object, or replaces its older version.
    pub(crate) fn insert(&mut self, object: Arc<T>) {
        let old = self
            .objects
            .get_key_value(object.id())
            .map(|(id, old)| (id.clone(), old.clone()));
        let id = old
            .as_ref()
            .map_or_else(|| Id::from(object.id()), |(id, _)| id.clone());
        self.reindex(
            &id,
            old.as_ref().map(|(_, old)| old.as_ref()),
            Some(object.as_ref()),
        );
        match old.filter(|(_, old)| object.has_spec_of(old)) {
            Some((_, old)) => _ = self.spec_since.entry(id.clone()).or_insert(old.version()),
            None => _ = self.spec_since.remove(&id),
        }
        self.objects.insert(id, object);
    }

    pub(crate) fn remove(&mut self, id: &str) -> Option<Arc<T>> {
        let (id, old) = self.objects.remove_with_key(id)?;
        self.reindex(&id, Some(old.as_ref()), None);
        self.spec_since.remove(&id);
        Some(old)
    }

    /// Updates the index from the old version's keys to the new version's. Changes only those that
    /// differ.
    fn reindex(&mut self, id: &Id, old: Option<&T>, new: Option<&T>) {
        self.locations.moved(
            id,
            old.and_then(TableObject::location),
            new.and_then(TableObject::location),
        );
        let (before, after) = (keys_of(old), keys_of(new));
        for key in before
            .iter()
            .filter(|key| after.binary_search(key).is_err())
        {
            self.index.remove(&(key.to_owned_key(), id.clone()));
        }
        for key in after
            .iter()
            .filter(|key| before.binary_search(key).is_err())
        {
            let key = self.interned(key.to_owned_key());
            self.index.insert((key, id.clone()));
        }
    }

    /// The same key. It shares its text with a neighbour that has the same text.
    fn interned(&self, key: OwnedKey) -> OwnedKey {
        let near = self.index.range((key.clone(), FIRST.clone())..).next();
        match near {
            Some((near, _)) if *near == key => near.clone(),
            _ => key,
        }
    }
}

/// An object's keys, sorted and without duplicates.
fn keys_of<T: TableObject>(object: Option<&T>) -> Vec<KeyRef<'_>> {
    let mut keys = Vec::new();
    if let Some(object) = object {
        object.index_keys(&mut keys);
    }
    keys.sort_unstable();
    keys.dedup();
    keys
}
