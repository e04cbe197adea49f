//! How a feature on the leader asks whether any node has an image.

use std::fmt::Debug;

/// The feature that knows the nodes' images adds this as its state.
#[derive(Debug)]
pub struct ImageIndex(pub Box<dyn LocateImage>);

pub trait LocateImage: Debug + Send + Sync {
    fn presence(&self, digest: &str) -> ImagePresence;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImagePresence {
    /// A connected node has it.
    Present,
    /// Every node that is not down has listed its images, and none has it.
    Lost,
    Unknown,
}
