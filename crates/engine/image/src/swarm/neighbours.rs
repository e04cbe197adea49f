//! The other nodes of the swarm that this host is in.

use std::sync::Arc;

use futures::future::BoxFuture;

use crate::Images;
use crate::registry::Neighbour;

/// An image, with all names and digests that services may have for it.
#[derive(Debug, Clone)]
pub struct NamedImage {
    pub id: String,
    pub names: Vec<String>,
    /// Whether it is removed at once if this is not the last copy.
    pub goes: bool,
}

/// An image that no other node has.
#[derive(Debug, Clone)]
pub struct LastCopy {
    /// The image's id.
    pub id: String,
    /// Name of a service whose tasks run it.
    pub service: String,
    /// How the service names the image.
    pub image: String,
}

/// Knows which node has which part.
pub trait Neighbours: Send + Sync {
    /// A node that has a part, by its digest, other than those that failed to serve it. With none the part has to come
    /// from a registry, and other nodes that want it are sent here.
    fn locate<'a>(
        &'a self,
        digest: &'a str,
        is_small: bool,
        failed: &'a [String],
    ) -> BoxFuture<'a, Option<Neighbour>>;

    /// The same for a client of this host's registry. The part is not stored, so no other node is sent here for it.
    fn locate_for_client<'a>(
        &'a self,
        digest: &'a str,
        failed: &'a [String],
    ) -> BoxFuture<'a, Option<Neighbour>> {
        self.locate(digest, true, failed)
    }

    /// The other node that has set a tag last. The tag is given by the digest of its full name.
    fn newest_tag<'a>(&'a self, _tag: &'a str) -> BoxFuture<'a, Option<super::SwarmTag>> {
        Box::pin(std::future::ready(None))
    }

    /// Those of these images that a service needs and no other node has. `None` if there is no answer. If all nodes
    /// that have an image remove it at the same time, one is asked to keep it.
    fn last_copies(&self, images: Vec<NamedImage>) -> BoxFuture<'_, Option<Vec<LastCopy>>>;

    /// Returns once all local content is visible to other nodes, or they cannot be notified.
    fn told(&self) -> BoxFuture<'_, ()>;
}

impl Images {
    /// Reports which other nodes have images, while this host is in a swarm.
    pub fn set_neighbours(&self, neighbours: Option<Arc<dyn Neighbours>>) {
        *self.0.neighbours.lock() = neighbours;
    }

    /// Whether this host is in a swarm, and has others to ask.
    pub fn is_in_swarm(&self) -> bool {
        self.0.neighbours.lock().is_some()
    }

    pub(crate) fn neighbours(&self) -> Option<Arc<dyn Neighbours>> {
        self.0.neighbours.lock().clone()
    }
}
