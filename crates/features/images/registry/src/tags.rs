//! A registry with endpoints on several hosts: a tag resolves to the same manifest at each.
//!
//! [`SharedTags`](crate::SharedTags) knows the tags. Content is found by its digest, here or on another host.

use futures::future::BoxFuture;
use futures::{FutureExt as _, TryStreamExt as _};
use skep_image::{PushedManifest, Repository, ServedBlob, ServedManifest};
use skep_objects::reference::Reference;

use crate::error::{ErrorCode, RegistryError};
use crate::manifest::PushedDocument;
use crate::registry::Registry;
use crate::shared_tags::{is_tag, referrer};

/// How many levels of nested indexes one push fetches from other hosts. Each level takes stack space.
const MAX_INDEX_DEPTH: usize = 32;

impl Registry {
    /// What a tag or a digest of a repository resolves to.
    pub(crate) fn pushed_manifest<'a>(
        &'a self,
        repository: &'a Reference,
        tag_or_digest: &'a str,
    ) -> BoxFuture<'a, Result<Option<ServedManifest>, RegistryError>> {
        async move {
            let failed = |error| RegistryError::of_image(ErrorCode::ManifestUnknown, &error);
            let name = repository.canonical_name();
            let Some(tags) = &self.tags else {
                let found = self.images.pushed_manifest(&name, tag_or_digest);
                return found.map_err(failed);
            };
            let digest = match is_tag(tag_or_digest) {
                false if tags.is_deleted(repository.path(), tag_or_digest).await? => None,
                false => Some(tag_or_digest.to_owned()),
                true => tags.get(repository.path(), tag_or_digest).await?,
            };
            let Some(digest) = digest else {
                return Ok(None);
            };
            // After a restore of the swarm, its content may have been pushed again under another name.
            let lacks_it = |it: &Repository| !it.manifests.contains_key(&digest);
            if is_tag(tag_or_digest)
                && self.images.with_repository(&name, lacks_it) != Some(false)
                && self.manifest_here(&digest).is_some()
            {
                self.bring_manifest(repository, &digest, 0).await?;
            }
            match self
                .images
                .pushed_manifest(&name, &digest)
                .map_err(failed)?
            {
                Some(here) => Ok(Some(here)),
                None => Ok(self.images.manifest_elsewhere(repository, &digest).await),
            }
        }
        .boxed()
    }

    /// A manifest that any repository of this host has.
    fn manifest_here(&self, digest: &str) -> Option<ServedManifest> {
        let mut names = self.images.repository_names().into_iter();
        names.find_map(|name| self.images.pushed_manifest(&name, digest).ok()?)
    }

    /// A blob that any repository of this host has, or else another host.
    async fn blob_anywhere(&self, repository: &Reference, digest: &str) -> Option<ServedBlob> {
        let has_it = |name: &String| self.images.with_repository(name, |it| it.has_blob(digest));
        match self
            .images
            .repository_names()
            .iter()
            .any(|name| has_it(name) == Some(true))
        {
            true => self.images.served_blob(digest),
            false => self.images.blob_elsewhere(repository, digest).await,
        }
    }

    /// A blob that a repository has on another host.
    pub(crate) fn blob_elsewhere<'a>(
        &'a self,
        repository: &'a Reference,
        digest: &'a str,
    ) -> BoxFuture<'a, Option<ServedBlob>> {
        async move {
            self.tags.as_ref()?;
            self.images.blob_elsewhere(repository, digest).await
        }
        .boxed()
    }

    /// Fetches content that a manifest references and that was pushed to another host or repository. Content that no host has stays
    /// missing.
    pub(crate) fn bring_parts<'a>(
        &'a self,
        repository: &'a Reference,
        manifest: &'a PushedManifest,
        depth: usize,
    ) -> BoxFuture<'a, Result<(), RegistryError>> {
        async move {
            if self.tags.is_none() {
                return Ok(());
            }
            let name = repository.canonical_name();
            for digest in &manifest.blobs {
                let has_it = |it: &Repository| it.has_blob(digest);
                if self.images.with_repository(&name, has_it) == Some(true) {
                    continue;
                }
                if let Some(blob) = self.blob_anywhere(repository, digest).await {
                    self.keep_blob(&name, digest, &blob, !manifest.is_copy)
                        .await?;
                }
            }
            for digest in &manifest.manifests {
                let has_it = |it: &Repository| it.manifests.contains_key(digest);
                if self.images.with_repository(&name, has_it) != Some(true) {
                    self.bring_manifest(repository, digest, depth + 1).await?;
                }
            }
            Ok(())
        }
        .boxed()
    }

    async fn bring_manifest(
        &self,
        repository: &Reference,
        digest: &str,
        depth: usize,
    ) -> Result<(), RegistryError> {
        if depth > MAX_INDEX_DEPTH {
            let why = format!("indexes are nested more than {MAX_INDEX_DEPTH} levels deep");
            return Err(RegistryError::new(ErrorCode::ManifestInvalid, why));
        }
        let found = match self.manifest_here(digest) {
            None => self.images.manifest_elsewhere(repository, digest).await,
            here => here,
        };
        let Some(found) = found else {
            return Ok(());
        };
        let document = PushedDocument::parse(&found.content, Some(&found.media_type))?;
        let record = PushedManifest {
            is_copy: true,
            ..document.record(found.content.len() as u64)
        };
        self.bring_parts(repository, &record, depth).await?;
        let name = repository.canonical_name();
        let kept = self
            .images
            .put_pushed_manifest(&name, None, &found.content, record);
        kept.map(drop)
            .map_err(|error| RegistryError::of_image(ErrorCode::ManifestUnknown, &error))
    }

    /// Keeps a repository's blob on this host for a push, even if the manifests that name it are deleted meanwhile.
    pub(crate) async fn reserve_blob(
        &self,
        repository: &Reference,
        digest: &str,
    ) -> Result<(), RegistryError> {
        let name = repository.canonical_name();
        let is_kept = match self.has_blob(repository, digest) {
            true => self
                .images
                .keep_pushed_blob(&name, digest, true)
                .is_ok_and(|it| it),
            false => match self.blob_elsewhere(repository, digest).await {
                Some(blob) => self.keep_blob(&name, digest, &blob, true).await.is_ok(),
                None => false,
            },
        };
        let why = || {
            RegistryError::new(
                ErrorCode::BlobUnknown,
                format!("blob {digest} is not in {}", repository.path()),
            )
        };
        is_kept.then_some(()).ok_or_else(why)
    }

    async fn keep_blob(
        &self,
        repository: &str,
        digest: &str,
        blob: &ServedBlob,
        is_reserved: bool,
    ) -> Result<(), RegistryError> {
        let kept = async {
            let (id, at) = self.images.begin_upload(Some(digest))?;
            let parts = blob.read(at..blob.bytes).map_err(|error| error.to_string());
            self.images.append_upload(&id, Some(at), parts).await?;
            self.images
                .finish_upload(&id, digest, repository, is_reserved)
                .await
        };
        kept.await.map_err(crate::upload::refused)
    }

    /// Publishes a local manifest to all hosts: by its digest, its tag and its subject.
    pub(crate) async fn share(
        &self,
        repository: &Reference,
        tag: Option<&str>,
        digest: &str,
        subject: Option<&str>,
    ) -> Result<(), RegistryError> {
        let Some(tags) = &self.tags else {
            return Ok(());
        };
        let subject = subject.map(|subject| referrer(subject, digest));
        let names: Vec<String> = tag.map(str::to_owned).into_iter().chain(subject).collect();
        // The client may ask another host for the manifest at once, by its tag or by its digest.
        self.images.tell_others().await;
        for name in &names {
            tags.set(repository.path(), name, digest).await?;
        }
        Ok(())
    }

    /// Unpublishes a tag, or a manifest with its tags, on all hosts. Returns whether it was published.
    pub(crate) async fn unshare(
        &self,
        repository: &Reference,
        tag_or_digest: &str,
    ) -> Result<bool, RegistryError> {
        let Some(tags) = &self.tags else {
            return Ok(false);
        };
        let path = repository.path();
        if is_tag(tag_or_digest) {
            return tags.remove(path, tag_or_digest).await;
        }
        let mut was_there = self
            .pushed_manifest(repository, tag_or_digest)
            .await?
            .is_some();
        for (tag, digest) in tags.all(path).await? {
            if digest == tag_or_digest {
                was_there |= tags.remove(path, &tag).await?;
            }
        }
        if was_there {
            tags.set_deleted(path, tag_or_digest, true).await?;
        }
        Ok(was_there)
    }

    /// Cancels the deletion of a manifest that is pushed again. An index must not name a deleted one.
    pub(crate) async fn undelete(
        &self,
        repository: &Reference,
        digest: &str,
        manifest: &PushedManifest,
    ) -> Result<(), RegistryError> {
        let Some(tags) = &self.tags else {
            return Ok(());
        };
        let path = repository.path();
        for child in &manifest.manifests {
            if tags.is_deleted(path, child).await? {
                let why = format!("manifest {child} was deleted from {path}");
                return Err(RegistryError::new(ErrorCode::ManifestBlobUnknown, why));
            }
        }
        if tags.is_deleted(path, digest).await? {
            tags.set_deleted(path, digest, false).await?;
        }
        Ok(())
    }

    /// Digests of a manifest's referrers, on any host.
    pub(crate) async fn shared_referrers(
        &self,
        repository: &Reference,
        subject: &str,
    ) -> Result<Vec<String>, RegistryError> {
        let Some(tags) = &self.tags else {
            return Ok(Vec::new());
        };
        let beginning = referrer(subject, "");
        let all = tags.all(repository.path()).await?.into_iter();
        let found = all.filter(|(name, _)| name.starts_with(&beginning));
        Ok(found.map(|(_, digest)| digest).collect())
    }
}
