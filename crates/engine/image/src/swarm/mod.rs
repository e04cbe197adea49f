//! Image distribution within a swarm: its nodes are asked for each part before a registry is.
//!
//! - `neighbours`: the other nodes, as a member of the swarm knows them.
//! - `source`: where one pull gets its parts from.
//! - `documents`: manifests and configurations being downloaded, which other nodes want as well.
//! - `parts`: which parts other nodes can fetch from here, and who is authorized to.
//! - `proof`: a node with an image's credentials may fetch its layers.
//! - `elsewhere`: what was pushed to the registry on another node.
//! - `last_copies`: images that must not be removed yet.
//! - `meaning`: describes a service's image by its digest.
//! - `tags`: which node has set a tag last.

mod documents;
mod elsewhere;
mod last_copies;
mod meaning;
mod neighbours;
mod parts;
mod proof;
mod source;
mod tags;

pub(super) use documents::ArrivingDocument;
pub(super) use elsewhere::BlobElsewhere;
pub use neighbours::{LastCopy, NamedImage, Neighbours};
pub(super) use source::{LayerSource, Source};
pub use tags::SwarmTag;
