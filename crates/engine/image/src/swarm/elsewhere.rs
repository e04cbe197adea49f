//! Serves content that was pushed to another node's registry to clients of this one. It is proxied, not stored.

use std::io;
use std::ops::Range;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use skep_objects::reference::Reference;
use tracing::debug;

use crate::manifest::fetched;
use crate::registry::{NodeSession, next_part_within};
use crate::served::{ServedBlob, ServedManifest};
use crate::{ImageError, Images};

/// So many nodes are asked for a part.
const MAX_NODES: usize = 8;

/// A blob in a repository on another node.
#[derive(Debug, Clone)]
pub(crate) struct BlobElsewhere {
    node: NodeSession,
    repository: Reference,
    digest: String,
}

impl Images {
    /// A manifest that a repository has on another node.
    pub async fn manifest_elsewhere(
        &self,
        repository: &Reference,
        digest: &str,
    ) -> Option<ServedManifest> {
        let mut failed = Vec::new();
        while let Some(node) = self.holder_of(digest, &failed).await {
            match node.document(repository, "manifests", digest).await {
                Ok(document) => {
                    let reference = repository.with_digest(digest).ok()?;
                    let document = fetched(&reference, document.content, digest).ok()?;
                    return Some(ServedManifest {
                        digest: document.digest,
                        media_type: document.media_type,
                        content: document.content.into(),
                    });
                }
                Err(error) => note(&node, digest, &error, &mut failed),
            }
        }
        None
    }

    /// A blob that a repository has on another node.
    pub async fn blob_elsewhere(&self, repository: &Reference, digest: &str) -> Option<ServedBlob> {
        let mut failed = Vec::new();
        while let Some(node) = self.holder_of(digest, &failed).await {
            match node.blob_bytes(repository, digest).await {
                Ok(bytes) => {
                    let blob = BlobElsewhere {
                        node,
                        repository: repository.clone(),
                        digest: digest.to_owned(),
                    };
                    return Some(ServedBlob::elsewhere(bytes, blob));
                }
                Err(error) => note(&node, digest, &error, &mut failed),
            }
        }
        None
    }

    async fn holder_of(&self, digest: &str, failed: &[String]) -> Option<NodeSession> {
        let neighbours = self.neighbours().filter(|_| failed.len() < MAX_NODES)?;
        let node = neighbours.locate_for_client(digest, failed).await?;
        NodeSession::new(node).ok()
    }
}

fn note(session: &NodeSession, digest: &str, error: &ImageError, failed: &mut Vec<String>) {
    let node = &session.node.id;
    debug!(node.id = node, image = digest, %error, "a node does not have the content requested by a registry client");
    failed.push(node.clone());
}

impl BlobElsewhere {
    pub fn read(self, part: Range<u64>) -> BoxStream<'static, io::Result<Bytes>> {
        let begin = async move {
            let layer = self
                .node
                .layer(&self.repository, &self.digest, part.start)
                .await;
            let layer = layer.map_err(io::Error::other)?;
            if part.start > 0 && !layer.goes_on {
                return Err(io::Error::other(
                    "fetching part of a blob from a node failed",
                ));
            }
            let left = part.end.saturating_sub(part.start);
            let rest = stream::try_unfold((layer, left), async |(mut layer, left)| {
                if left == 0 {
                    return Ok(None);
                }
                let next = next_part_within(&mut layer.response, layer.idle_timeout).await?;
                let early = || io::Error::from(io::ErrorKind::UnexpectedEof);
                let mut next = next.ok_or_else(early)?;
                next.truncate(usize::try_from(left).unwrap_or(usize::MAX));
                let left = left - next.len() as u64;
                Ok(Some((next, (layer, left))))
            });
            Ok(rest)
        };
        stream::once(begin).try_flatten().boxed()
    }
}
