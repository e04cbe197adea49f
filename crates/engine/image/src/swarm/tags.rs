//! Which node of the swarm has set a tag last, and what the tag means there.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use skep_objects::reference::Reference;
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use crate::blobs::digest_of;
use crate::index::{Index, TagInfo, repository};
use crate::registry::{Neighbour, NodeSession};
use crate::{ImageError, Images};

/// A node compresses a new build before it can tell the digest. A request that fails after this long is repeated.
const SLOW_ANSWER: Duration = Duration::from_secs(10);
const COMPRESSION_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, Clone)]
pub struct SwarmTag {
    pub info: TagInfo,
    /// `None` for this node.
    pub node: Option<Neighbour>,
}

impl Images {
    /// This node's tags, by the digests of their full names.
    pub fn tag_infos(&self) -> BTreeMap<String, TagInfo> {
        let index = self.index();
        let known = in_registries(&index);
        let info = |tag: &String| Some((digest_of(tag.as_bytes()), info_of(&index, &known, tag)?));
        index.names.tags.keys().filter_map(info).collect()
    }

    pub fn local_tag(&self, name: &Reference) -> Option<SwarmTag> {
        let index = self.index();
        let info = info_of(&index, &in_registries(&index), &name.to_string())?;
        Some(SwarmTag { info, node: None })
    }

    /// The tag as the node has it that set it last, among those that are up.
    pub async fn newest_tag(&self, name: &Reference) -> Option<SwarmTag> {
        let part = digest_of(name.to_string().as_bytes());
        let other = match self.neighbours() {
            Some(neighbours) => neighbours.newest_tag(&part).await,
            None => None,
        };
        let tags = other.into_iter().chain(self.local_tag(name));
        tags.max_by_key(|tag| tag.info.unix_nanos)
    }

    /// The digest by which all nodes can get a tag's image.
    ///
    /// # Errors
    /// The tag's node does not answer, or does not share the image.
    pub async fn digest_of_tag(
        &self,
        name: &Reference,
        tag: &SwarmTag,
    ) -> Result<String, ImageError> {
        let Some(node) = &tag.node else {
            let served = self.served_manifest(name, true).await?;
            // A task may be on another node at once, which then asks for the image.
            self.tell_others().await;
            return Ok(crate::manifest::FetchedManifest::from(served).digest);
        };
        let (session, begun) = (NodeSession::new(node.clone())?, Instant::now());
        loop {
            let asked = Instant::now();
            match session.digest_of_tag(name).await {
                Err(_)
                    if asked.elapsed() > SLOW_ANSWER && begun.elapsed() < COMPRESSION_TIMEOUT => {}
                answer => return answer,
            }
        }
    }
}

/// The repositories and ids of images that were pushed or pulled.
fn in_registries(index: &Index) -> BTreeSet<(&str, &str)> {
    let digests = index.names.digests.iter();
    digests
        .map(|(name, id)| (repository(name), id.as_str()))
        .collect()
}

fn info_of(index: &Index, in_registries: &BTreeSet<(&str, &str)>, tag: &str) -> Option<TagInfo> {
    let id = index.names.tags.get(tag)?;
    if let Some(info) = index.names.tag_infos.get(tag) {
        return Some(*info);
    }
    let of_image = || {
        let time = OffsetDateTime::parse(index.records.get(id)?.last_tagged.as_ref()?, &Rfc3339);
        time.ok()?.unix_timestamp_nanos().try_into().ok()
    };
    Some(TagInfo {
        unix_nanos: of_image().unwrap_or(0),
        is_built: !in_registries.contains(&(repository(tag), id.as_str())),
        is_adopted: false,
    })
}
