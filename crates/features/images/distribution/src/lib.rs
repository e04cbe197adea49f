//! Keeps images available when a manager is lost. It runs on every manager.
//!
//! - [`ImagesFeature`]: resolves the images of services, and has the leader copy pulled ones to a second node.
//! - [`RegistryEndpoint`]: answers the clients of the swarm's registry.
//! - [`SwarmTags`]: the tags of the swarm's registry, in the store.
//! - [`RegistryReplicas`]: replicates what was pushed to this manager.
//! - [`replicate_built_images`]: replicates what was built on it.

mod api;
mod blob_deletion;
mod built_images;
mod deletions;
mod endpoint;
mod entries;
mod partial_replicas;
mod pulled_images;
mod registry_replicas;
mod retries;
mod tags;

pub use api::{ImagesFeature, LastLookup};
pub use built_images::replicate_built_images;
pub use endpoint::RegistryEndpoint;
pub use registry_replicas::RegistryReplicas;
pub use tags::SwarmTags;
