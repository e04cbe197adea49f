//! Cluster volumes: where each is attached, and what its driver has to do next. All of it is derived from the store, so
//! that a new leader goes on where the last one was.
//!
//! - [`VolumeUsers`]: which tasks use which volume.
//! - [`publishing`]: the state of a volume on each node, as a pure function of its users.
//! - [`VolumePublisher`]: the stage of the leader's pass that writes these states.
//! - [`calls`]: the calls to the driver that a volume's state asks for, and what their answers change.
//! - [`reports`]: what nodes say when they have unmounted a volume.
//! - [`replicated`]: volumes that no driver has, but the nodes themselves.
//!
//! `skep-csi-leader` makes the calls.

pub mod calls;
mod publisher;
pub mod publishing;
pub mod replicated;
pub mod reports;
pub mod restored;
mod users;

pub use publisher::VolumePublisher;
pub use users::{VolumeUse, VolumeUsers};

use std::sync::Arc;

use skep_objects::swarmkit::Secret;
use skep_store::View;

/// The secret that a volume's spec refers to, by id or name.
pub fn find_secret<'a>(view: &'a View, reference: &str) -> Option<&'a Arc<Secret>> {
    let by_id = view.secret(reference);
    by_id.or_else(|| view.by_name::<Secret>(reference).next())
}

#[cfg(test)]
mod tests;
