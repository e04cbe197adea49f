//! Images that must not be removed yet: a service needs them, and no other node of the swarm has them.

use std::collections::{BTreeMap, BTreeSet};

use super::neighbours::{LastCopy, NamedImage};
use crate::{Image, ImageError, Images};

impl Images {
    /// The reasons to keep local images, by id. Those in `going` are removed next unless they are in the result; until then
    /// other nodes must keep their copies. If the managers do not answer, images that no registry has are kept too.
    pub async fn last_copies(&self, going: &BTreeSet<String>) -> BTreeMap<String, String> {
        match self.is_in_swarm() {
            true => self.last_copies_of(&self.list(), going).await,
            false => BTreeMap::new(),
        }
    }

    async fn last_copies_of(
        &self,
        images: &[Image],
        going: &BTreeSet<String>,
    ) -> BTreeMap<String, String> {
        let Some(neighbours) = self.neighbours() else {
            return BTreeMap::new();
        };
        let named = images.iter().map(|image| NamedImage {
            id: image.id().to_owned(),
            names: self.names_of(image.id()),
            goes: going.contains(image.id()),
        });
        let named: Vec<NamedImage> = named.collect();
        match neighbours.last_copies(named).await {
            Some(copies) => {
                let why = |service| {
                    format!("service {service} needs it, and no other node has it under that name")
                };
                let copies = copies.into_iter();
                copies.map(|copy| (copy.id, why(copy.service))).collect()
            }
            None => {
                let why = "a service may need it, and the managers cannot confirm that another node has it";
                let made_here = images.iter().filter(|image| image.digests.is_empty());
                made_here
                    .map(|image| (image.id().to_owned(), why.to_owned()))
                    .collect()
            }
        }
    }

    /// Images without a registry that services need and no other node has. They would be lost with this host.
    pub async fn only_here(&self) -> Vec<LastCopy> {
        let Some(neighbours) = self.neighbours() else {
            return Vec::new();
        };
        let made_here = self.list().into_iter().filter(|it| it.digests.is_empty());
        let named = made_here.map(|image| NamedImage {
            names: self.names_of(image.id()),
            id: image.record.id,
            goes: false,
        });
        let copies = neighbours.last_copies(named.collect()).await;
        copies.unwrap_or_default()
    }

    /// Returns once the current local content is visible to other nodes. Called after a removal, so that
    /// another node does not remove its copy too, and after setting a tag, so that a deployment at any manager finds it.
    pub async fn tell_others(&self) {
        if let Some(neighbours) = self.neighbours() {
            neighbours.told().await;
        }
    }

    /// Refuses to remove an image, by a name or its id, if it would be the last copy for a service.
    ///
    /// # Errors
    /// It would be, or there is no such image.
    pub async fn check_last_copy(&self, name: &str) -> Result<(), ImageError> {
        let image = self.resolve(name)?;
        if image.tags.len() > 1 || !self.containers_of(image.id()).is_empty() {
            // Only a name goes, or the removal is refused anyway.
            return Ok(());
        }
        let id = image.id().to_owned();
        let going = BTreeSet::from([id.clone()]);
        match self.last_copies_of(&[image], &going).await.remove(&id) {
            None => Ok(()),
            Some(why) => Err(ImageError::InUse {
                id: name.to_owned(),
                must_be_forced: true,
                why,
            }),
        }
    }
}
