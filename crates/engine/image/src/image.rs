//! An image of the store, as others see it.

use std::collections::BTreeSet;

use skep_objects::platform::Platform;
use skep_objects::reference::Reference;

use super::ImageError;
use super::blobs::Blobs;
use super::config::ImageConfig;
use super::index::{Index, Record};

/// An image that is stored locally, unpacked.
#[derive(Debug, Clone)]
pub struct Image {
    /// What the store knows of it; `record.id` is the image's id.
    pub record: Record,
    pub config: ImageConfig,
    /// Tags in full form (`docker.io/library/nginx:latest`).
    pub tags: Vec<Reference>,
    /// The registries' names for it (`docker.io/library/nginx@sha256:...`).
    pub digests: Vec<Reference>,
}

impl Image {
    pub(super) fn load(index: &Index, blobs: &Blobs, id: &str) -> Result<Self, ImageError> {
        let record = index
            .records
            .get(id)
            .ok_or_else(|| ImageError::NotFound(id.to_owned()))?
            .clone();
        let config = ImageConfig::decode(&blobs.document(record.config())?)?;
        let (tags, digests) = index.names.of(id);
        let parse = |names: Vec<String>| {
            names
                .iter()
                .filter_map(|name| Reference::parse(name).ok())
                .collect()
        };
        Ok(Self {
            record,
            config,
            tags: parse(tags),
            digests: parse(digests),
        })
    }

    /// `sha256:` and 64 hexadecimal digits.
    pub fn id(&self) -> &str {
        &self.record.id
    }

    /// Bytes of file content in all layers.
    pub fn size_bytes(&self) -> u64 {
        self.record.size_bytes()
    }

    /// Tags as users see them (`nginx:latest`).
    pub fn repo_tags(&self) -> Vec<String> {
        self.tags.iter().map(Reference::familiar).collect()
    }

    /// Digests as users see them (`nginx@sha256:...`).
    pub fn repo_digests(&self) -> Vec<String> {
        self.digests.iter().map(Reference::familiar).collect()
    }

    /// Whether it is only a step on the way to another image, by [`Images::parents`].
    pub fn is_intermediate(&self, parents: &BTreeSet<String>) -> bool {
        self.tags.is_empty() && self.digests.is_empty() && parents.contains(self.id())
    }

    /// Refuses an image that does not run on a platform; without one none is refused.
    pub fn check_platform(&self, name: &str, wanted: Option<&Platform>) -> Result<(), ImageError> {
        let own = self.config.platform();
        match wanted {
            Some(wanted) if wanted.distance_to(&own).is_none() => Err(ImageError::OtherPlatform {
                name: name.to_owned(),
                own: own.to_string(),
                wanted: wanted.to_string(),
            }),
            _ => Ok(()),
        }
    }
}
