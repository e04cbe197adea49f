//! What clients push to this node as to a registry.

use std::collections::BTreeMap;

use skep_objects::reference::Reference;

use super::ImageError;
use super::blobs::digest_of;
use super::repositories::{PushedManifest, Repository, unix_seconds};
use super::store::Images;

impl Images {
    /// Looks at a repository; gives nothing where there is none. Others wait meanwhile.
    pub fn with_repository<T>(&self, name: &str, look: impl FnOnce(&Repository) -> T) -> Option<T> {
        self.index().repositories.get(name).map(look)
    }

    /// Names of all repositories to which something was pushed.
    pub fn repository_names(&self) -> Vec<String> {
        self.index().repositories.keys().cloned().collect()
    }

    /// Brings the tags of a repository to what they are on all nodes that have this registry.
    pub fn follow_tags(
        &self,
        name: &str,
        tags: &BTreeMap<String, String>,
    ) -> Result<(), ImageError> {
        self.index()
            .change_repository(name, |repository| repository.follow(tags))
    }

    /// Keeps a blob that is here for a repository, until a manifest names it or a day is over. Tells whether there is
    /// such a blob. `is_reserved`: see [`Repository::reserved_blobs`].
    pub fn keep_pushed_blob(
        &self,
        repository: &str,
        digest: &str,
        is_reserved: bool,
    ) -> Result<bool, ImageError> {
        let mut index = self.index();
        if !self.0.blobs.has(digest) {
            return Ok(false);
        }
        index.change_repository(repository, |repository| {
            // Also if a manifest names it already: that one may be deleted before the push ends.
            repository
                .loose_blobs
                .insert(digest.to_owned(), unix_seconds());
            repository
                .reserved_blobs
                .extend(is_reserved.then(|| digest.to_owned()));
        })?;
        Ok(true)
    }

    /// Stores a manifest or an index, and puts a tag on it if there is one. What it names is here already. Gives the
    /// digest.
    pub fn put_pushed_manifest(
        &self,
        repository: &str,
        tag: Option<&str>,
        content: &[u8],
        manifest: PushedManifest,
    ) -> Result<String, ImageError> {
        let digest = digest_of(content);
        let _pins = self.pin([digest.clone()]);
        self.0.blobs.put(content)?;
        self.index().change_repository(repository, |repository| {
            repository.put_manifest(&digest, tag, manifest);
        })?;
        Ok(digest)
    }

    /// Applies a change that shrinks a repository, and removes what is no longer needed.
    pub fn remove_pushed<T>(
        &self,
        repository: &str,
        remove: impl FnOnce(&mut Repository) -> T,
    ) -> Result<T, ImageError> {
        let removed = self.index().change_repository(repository, remove)?;
        self.sweep()?;
        Ok(removed)
    }

    /// Tags of images here, in full form (`docker.io/library/nginx:latest`).
    pub fn tag_names(&self) -> Vec<Reference> {
        let index = self.index();
        let tags = index.names.tags.keys();
        tags.filter_map(|tag| Reference::parse(tag).ok()).collect()
    }
}
