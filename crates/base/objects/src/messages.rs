//! Constructors and accessors for SwarmKit's messages, in which every nested message is optional.

use std::collections::BTreeMap;

use crate::swarmkit::task_spec::Runtime;
use crate::swarmkit::{
    Annotations, Cluster, Config, ContainerSpec, Driver, Network, NetworkAttachmentConfig, Node,
    Secret, Service, TaskSpec, TaskState, TaskStatus, Volume,
};

static NO_LABELS: BTreeMap<String, String> = BTreeMap::new();

impl Annotations {
    /// A name without labels.
    pub fn named(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            ..Self::default()
        }
    }
}

impl ContainerSpec {
    /// The default spec with this image.
    pub fn with_image(image: impl Into<String>) -> Self {
        Self {
            image: image.into(),
            ..Self::default()
        }
    }
}

impl Driver {
    /// A driver without options.
    pub fn named(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            ..Self::default()
        }
    }
}

impl NetworkAttachmentConfig {
    /// An attachment to this network, without aliases or fixed addresses.
    pub fn with_target(target: impl Into<String>) -> Self {
        Self {
            target: target.into(),
            ..Self::default()
        }
    }
}

impl TaskSpec {
    /// The default spec with this container.
    pub fn with_container(container: ContainerSpec) -> Self {
        Self {
            runtime: Some(Runtime::Container(container)),
            ..Self::default()
        }
    }
}

impl TaskStatus {
    /// A status without a timestamp or message.
    pub fn with_state(state: TaskState) -> Self {
        Self {
            state: state.into(),
            ..Self::default()
        }
    }
}

macro_rules! annotated {
    ($($object:ident),*) => {$(
        impl $object {
            /// The name and labels in its spec.
            pub fn annotations(&self) -> Option<&Annotations> {
                self.spec.as_ref()?.annotations.as_ref()
            }

            /// The labels in its spec; empty without a spec.
            pub fn labels(&self) -> &BTreeMap<String, String> {
                self.annotations().map_or(&NO_LABELS, |it| &it.labels)
            }
        }
    )*};
}

annotated!(Cluster, Config, Network, Node, Secret, Service, Volume);
