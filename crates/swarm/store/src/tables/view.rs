//! The content of the store at one moment.

use std::sync::Arc;

use skep_objects::swarmkit::{
    Cluster, Config, Extension, Network, Node, Resource, Secret, Service, Task, Volume,
};

use crate::tables::event::{self, Event};
use crate::tables::index::{Key, folded};
use crate::tables::object::{Kind, StoreObject};
use crate::tables::table::Tables;

/// An immutable snapshot of the store. Taking or cloning one costs a reference count. It never
/// changes, so readers need no lock.
///
/// Objects are in the order of their ids.
#[derive(Debug, Clone, Default)]
pub struct View {
    pub(crate) tables: Arc<Tables>,
    pub(crate) version: u64,
}

macro_rules! reads {
    ($($type:ident: $get:ident $all:ident, $a:literal;)*) => {$(
        #[doc = concat!("The ", $a, " of this id.")]
        pub fn $get(&self, id: &str) -> Option<&Arc<$type>> {
            self.get::<$type>(id)
        }

        #[doc = concat!("Every ", $a, ".")]
        pub fn $all(&self) -> impl Iterator<Item = &Arc<$type>> {
            self.all::<$type>()
        }
    )*};
}

macro_rules! reads_by_name {
    ($($type:ident: $by_name:ident, $a:literal;)*) => {$(
        #[doc = concat!("The ", $a, " of this name; case does not matter.")]
        pub fn $by_name(&self, name: &str) -> Option<&Arc<$type>> {
            self.by_name::<$type>(name).next()
        }
    )*};
}

impl View {
    /// The index of the last write in this view. It increases with each write.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The object of this kind and id.
    pub fn get<T: StoreObject>(&self, id: &str) -> Option<&Arc<T>> {
        T::table(&self.tables).get(id)
    }

    /// Every object of a kind.
    pub fn all<T: StoreObject>(&self) -> impl Iterator<Item = &Arc<T>> {
        T::table(&self.tables).iter()
    }

    /// How many objects of a kind there are.
    pub fn count<T: StoreObject>(&self) -> usize {
        T::table(&self.tables).len()
    }

    /// How many objects of each kind there are.
    pub fn counts(&self) -> [(Kind, usize); Kind::ALL.len()] {
        [
            (Kind::Node, self.count::<Node>()),
            (Kind::Service, self.count::<Service>()),
            (Kind::Network, self.count::<Network>()),
            (Kind::Task, self.count::<Task>()),
            (Kind::Cluster, self.count::<Cluster>()),
            (Kind::Secret, self.count::<Secret>()),
            (Kind::Resource, self.count::<Resource>()),
            (Kind::Extension, self.count::<Extension>()),
            (Kind::Config, self.count::<Config>()),
            (Kind::Volume, self.count::<Volume>()),
        ]
    }

    /// The objects of a kind whose id begins with this prefix.
    pub fn by_id_prefix<'a, T: StoreObject>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = &'a Arc<T>> {
        T::table(&self.tables).by_id_prefix(prefix)
    }

    /// The objects of a kind with this name, in any case. Only nodes can share a name. Tasks have
    /// no index of names, since their names end with their id.
    pub fn by_name<'a, T: StoreObject>(
        &'a self,
        name: &str,
    ) -> impl Iterator<Item = &'a Arc<T>> + use<'a, T> {
        T::table(&self.tables).by_key(&Key::Name(folded(name)))
    }

    /// The changes from this view to a later one. The order of the kinds is not defined.
    pub fn changes_to(&self, later: &View) -> Vec<Event> {
        event::difference(&self.tables, &later.tables)
    }

    reads! {
        Node: node nodes, "node";
        Service: service services, "service";
        Network: network networks, "network";
        Task: task tasks, "task";
        Cluster: cluster clusters, "cluster";
        Secret: secret secrets, "secret";
        Resource: resource resources, "resource";
        Extension: extension extensions, "extension";
        Config: config configs, "config";
        Volume: volume volumes, "volume";
    }

    reads_by_name! {
        Service: service_by_name, "service";
        Network: network_by_name, "network";
        Cluster: cluster_by_name, "cluster";
        Extension: extension_by_name, "extension";
    }

    /// Networks whose id begins with this prefix.
    pub fn networks_by_id_prefix<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = &'a Arc<Network>> {
        self.by_id_prefix::<Network>(prefix)
    }

    /// Tasks whose id begins with this prefix.
    pub fn tasks_by_id_prefix<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = &'a Arc<Task>> {
        self.by_id_prefix::<Task>(prefix)
    }

    /// The cluster object, of which there is at most one.
    pub fn the_cluster(&self) -> Option<&Arc<Cluster>> {
        self.clusters().next()
    }

    /// Tasks of a service, by slot.
    pub fn tasks_by_service<'a>(
        &'a self,
        service: &str,
    ) -> impl Iterator<Item = &'a Arc<Task>> + use<'a> {
        self.tables.tasks.by_service(service)
    }

    /// Tasks in one slot of a service: the live one and its history.
    pub fn tasks_by_slot<'a>(
        &'a self,
        service: &str,
        slot: u64,
    ) -> impl Iterator<Item = &'a Arc<Task>> + use<'a> {
        self.tables.tasks.by_slot(service, slot)
    }

    /// Tasks assigned to a node.
    pub fn tasks_by_node<'a>(
        &'a self,
        node: &str,
    ) -> impl Iterator<Item = &'a Arc<Task>> + use<'a> {
        self.tables.tasks.by_node(node)
    }

    /// Services whose spec refers to a network.
    pub fn services_by_network<'a>(
        &'a self,
        network: &str,
    ) -> impl Iterator<Item = &'a Arc<Service>> + use<'a> {
        self.tables.services.by_key(&Key::Network(network.into()))
    }

    /// Services whose spec refers to a secret.
    pub fn services_by_secret<'a>(
        &'a self,
        secret: &str,
    ) -> impl Iterator<Item = &'a Arc<Service>> + use<'a> {
        self.tables.services.by_key(&Key::Secret(secret.into()))
    }

    /// Services whose spec refers to a config.
    pub fn services_by_config<'a>(
        &'a self,
        config: &str,
    ) -> impl Iterator<Item = &'a Arc<Service>> + use<'a> {
        self.tables.services.by_key(&Key::Config(config.into()))
    }

    /// Services whose image is `NAME@DIGEST`: those without an `image_resolution`, then the others from the latest one.
    pub fn services_by_image<'a>(
        &'a self,
        name: &'a str,
    ) -> impl Iterator<Item = &'a Arc<Service>> {
        self.tables
            .services
            .starting_at(Key::Image(name.into(), None)..)
            .take_while(move |(key, _)| matches!(key, Key::Image(it, _) if **it == *name))
            .map(|(_, service)| service)
    }

    /// Resources of a kind (the name of an extension).
    pub fn resources_by_kind<'a>(
        &'a self,
        kind: &str,
    ) -> impl Iterator<Item = &'a Arc<Resource>> + use<'a> {
        self.tables.resources.by_key(&Key::Kind(folded(kind)))
    }
}
