//! The keys by which each kind of object can be looked up, besides its id.
//!
//! All indices of a table are one ordered set of (key, id). It is compact in memory, and a lookup
//! by prefix is a range. Names are in lower case, because SwarmKit compares them without regard to
//! case.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::sync::Arc;

use skep_objects::swarmkit::{
    Cluster, Config, Extension, Network, Node, Resource, ResourceType, Secret, Service, Task,
    TaskSpec, Volume, task_spec,
};

use crate::tables::object::StoreObject;
use crate::tables::task_locations::TaskLocation;

/// A key in a table's index.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key<S> {
    /// Lower-cased name.
    Name(S),
    /// Network that a service refers to.
    Network(S),
    /// Secret that a service refers to.
    Secret(S),
    /// Config that a service refers to.
    Config(S),
    /// Kind of a resource.
    Kind(S),
    /// Name of a service's image that has a digest, and when it was resolved. Earlier releases have not stored that.
    Image(S, Option<Reverse<i64>>),
}

/// A key that borrows from the object.
pub type KeyRef<'a> = Key<Cow<'a, str>>;
/// A key as the index holds it.
pub(crate) type OwnedKey = Key<Arc<str>>;

impl KeyRef<'_> {
    /// The key to store.
    pub(crate) fn to_owned_key(&self) -> OwnedKey {
        let own = |text: &Cow<'_, str>| Arc::<str>::from(text.as_ref());
        match self {
            Key::Name(name) => Key::Name(own(name)),
            Key::Network(id) => Key::Network(own(id)),
            Key::Secret(id) => Key::Secret(own(id)),
            Key::Config(id) => Key::Config(own(id)),
            Key::Kind(kind) => Key::Kind(own(kind)),
            Key::Image(name, time) => Key::Image(own(name), *time),
        }
    }
}

pub(crate) trait IndexedObject {
    fn keys<'a>(&'a self, keys: &mut Vec<KeyRef<'a>>);

    /// Where a task is. None for other objects.
    fn location(&self) -> Option<TaskLocation<'_>> {
        None
    }

    /// The name of the extension that must exist before the object can be created.
    fn needs_extension(&self) -> Option<&str> {
        None
    }
}

/// The name in the form for comparisons: lower case.
pub(crate) fn folded(name: &str) -> Cow<'_, str> {
    if name.chars().any(char::is_uppercase) {
        Cow::Owned(name.to_lowercase())
    } else {
        Cow::Borrowed(name)
    }
}

fn name_key<'a>(object: &'a impl StoreObject, keys: &mut Vec<KeyRef<'a>>) {
    keys.push(Key::Name(folded(object.name())));
}

/// Networks, secrets and configs that a service's tasks mention.
fn spec_keys<'a>(spec: &'a TaskSpec, keys: &mut Vec<KeyRef<'a>>) {
    for network in &spec.networks {
        keys.push(Key::Network(network.target.as_str().into()));
    }
    for reference in &spec.resource_references {
        let id = Cow::Borrowed(reference.resource_id.as_str());
        if reference.resource_type == ResourceType::Secret as i32 {
            keys.push(Key::Secret(id));
        } else if reference.resource_type == ResourceType::Config as i32 {
            keys.push(Key::Config(id));
        }
    }
    if let Some(task_spec::Runtime::Container(container)) = &spec.runtime {
        let secrets = container.secrets.iter().map(|secret| &secret.secret_id);
        keys.extend(secrets.map(|id| Key::Secret(id.as_str().into())));
        let configs = container.configs.iter().map(|config| &config.config_id);
        keys.extend(configs.map(|id| Key::Config(id.as_str().into())));
    }
}

impl IndexedObject for Service {
    fn keys<'a>(&'a self, keys: &mut Vec<KeyRef<'a>>) {
        name_key(self, keys);
        let Some(spec) = &self.spec else { return };
        if let Some(task) = &spec.task {
            spec_keys(task, keys);
        }
        if let Some(container) = spec.container_spec()
            && let Some((name, _)) = container.image.split_once('@')
        {
            let time = container
                .image_resolution
                .as_ref()
                .map(|it| Reverse(it.unix_nanos));
            keys.push(Key::Image(name.into(), time));
        }
        // Docker before API 1.44 kept a service's networks beside its task's.
        #[allow(deprecated)]
        for network in &spec.networks {
            keys.push(Key::Network(network.target.as_str().into()));
        }
    }
}

/// A key would cost memory for every task, and tasks are never looked up by one.
impl IndexedObject for Task {
    fn keys<'a>(&'a self, _: &mut Vec<KeyRef<'a>>) {}

    fn location(&self) -> Option<TaskLocation<'_>> {
        Some(TaskLocation {
            service: &self.service_id,
            slot: self.slot,
            node: &self.node_id,
        })
    }
}

impl IndexedObject for Resource {
    fn keys<'a>(&'a self, keys: &mut Vec<KeyRef<'a>>) {
        name_key(self, keys);
        keys.push(Key::Kind(folded(&self.kind)));
    }

    fn needs_extension(&self) -> Option<&str> {
        Some(&self.kind)
    }
}

/// Objects that are found by name only.
macro_rules! by_name_only {
    ($($type:ident)*) => {$(
        impl IndexedObject for $type {
            fn keys<'a>(&'a self, keys: &mut Vec<KeyRef<'a>>) {
                name_key(self, keys);
            }
        }
    )*};
}

by_name_only! { Node Network Cluster Secret Extension Config Volume }
