//! Images by way of a swarm: its nodes are asked for each part before a registry is.
//!
//! - `neighbours`: the other nodes, as whoever has a place in the swarm knows them.
//! - `source`: where one pull gets its parts from.
//! - `documents`: manifests and configurations on their way here, which other nodes want as well.
//! - `parts`: what others can have from here, and who may.
//! - `proof`: who has an image's credentials may have its layers.
//! - `elsewhere`: what was pushed to the registry on another node.
//! - `last_copies`: what must not go yet.
//! - `meaning`: which image a name means for a service.

mod documents;
mod elsewhere;
mod last_copies;
mod meaning;
mod neighbours;
mod parts;
mod proof;
mod source;

pub(super) use documents::ArrivingDocument;
pub(super) use elsewhere::BlobElsewhere;
pub use neighbours::{LastCopy, NamedImage, Neighbours};
pub(super) use source::{LayerSource, Source};
