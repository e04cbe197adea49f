//! Images that were pushed to this node's own registry, as the engine asks for them: what is here is not downloaded.

use std::sync::Arc;

use futures::future::BoxFuture;
use skep_objects::reference::Reference;

use super::manifest::{FetchedManifest, ParsedManifest, PlatformSearch, parse};
use super::pull::PulledImage;
use super::served::ServedManifest;
use super::store::Images;
use super::{ImageError, Progress, PullOptions};

/// The domain for the repositories of a node's own registry. The registry has many names; this one is not a real host.
pub const OWN_REGISTRY: &str = "registry.invalid";

/// Knows what tags of the registry lead to. They may have been set on another node.
pub trait OwnTags: Send + Sync {
    fn digest<'a>(&'a self, repository: &'a str, tag: &'a str) -> BoxFuture<'a, Option<String>>;
}

/// This node's own registry, while it has one.
#[derive(Default)]
pub(super) struct OwnRegistry {
    /// `host:port` each.
    names: Vec<String>,
    tags: Option<Arc<dyn OwnTags>>,
}

impl From<ServedManifest> for FetchedManifest {
    fn from(served: ServedManifest) -> Self {
        Self {
            digest: served.digest,
            media_type: served.media_type,
            content: served.content.into(),
        }
    }
}

impl Images {
    /// Says by which `host:port` this node's own registry is known, and who knows its tags.
    pub fn set_registry(&self, names: Vec<String>, tags: Arc<dyn OwnTags>) {
        let tags = Some(tags);
        *self.0.own_registry.lock() = OwnRegistry { names, tags };
    }

    fn is_own(&self, domain: &str) -> bool {
        let own = self.0.own_registry.lock();
        own.names.iter().any(|name| name == domain)
    }

    /// What a name with a tag leads to by this node's own registry, as a reference with the digest. Others stay as they
    /// are.
    async fn in_own_registry(
        &self,
        reference: &Reference,
    ) -> Result<Option<Reference>, ImageError> {
        if reference.digest().is_some() || !self.is_own(reference.domain()) {
            return Ok(Some(reference.clone()));
        }
        let digest = self.digest_in_own_registry(reference).await;
        let named = digest.map(|digest| reference.with_digest(&digest));
        Ok(named.transpose()?)
    }

    /// The digest of a name's path and tag in this node's own registry, whatever the name's domain.
    pub async fn digest_in_own_registry(&self, reference: &Reference) -> Option<String> {
        let tags = self.0.own_registry.lock().tags.clone()?;
        let tag = reference.tag().unwrap_or("latest");
        tags.digest(reference.path(), tag).await
    }

    /// Tags of this node's own registry, in full form by each of its names.
    pub(super) fn own_tags(&self) -> Vec<String> {
        let names = self.0.own_registry.lock().names.clone();
        let index = self.index();
        let repositories = index.repositories.values();
        let tags = repositories.flat_map(|repository| {
            let path = repository.name.strip_prefix(OWN_REGISTRY);
            path.into_iter().flat_map(|path| {
                repository
                    .tags
                    .keys()
                    .map(move |tag| format!("{path}:{tag}"))
            })
        });
        let named = tags.flat_map(|tag| names.iter().map(move |name| format!("{name}{tag}")));
        named.collect()
    }

    /// What a name or a digest leads to in this node's own registry.
    pub(super) fn own_manifest(
        &self,
        reference: &Reference,
    ) -> Result<Option<ServedManifest>, ImageError> {
        let repository = match reference.digest() {
            Some(digest) => {
                let index = self.index();
                let mut all = index.repositories.values();
                let found = all.find(|repository| repository.manifests.contains_key(digest));
                found.map(|repository| repository.name.clone())
            }
            None if self.is_own(reference.domain()) => {
                Some(format!("{OWN_REGISTRY}/{}", reference.path()))
            }
            None => None,
        };
        let asked = reference.digest().or(reference.tag()).unwrap_or("latest");
        match repository {
            Some(repository) => self.pushed_manifest(&repository, asked),
            None => Ok(None),
        }
    }

    /// Pulls from this node's own registry. None where it does not have the image for the platform.
    pub(super) async fn pull_own(
        &self,
        reference: &Reference,
        options: &PullOptions,
        progress: &Progress,
    ) -> Result<Option<PulledImage>, ImageError> {
        let Some(named) = self.in_own_registry(reference).await? else {
            return Ok(None);
        };
        let Some(mut document) = self.own_manifest(&named)?.map(FetchedManifest::from) else {
            return Ok(None);
        };
        let digest = document.digest.clone();
        let mut search = PlatformSearch::new(options.platform.as_ref());
        let mut indexes = Vec::new();
        let manifest = loop {
            let chosen = match parse(&document)? {
                ParsedManifest::Manifest(manifest) => break manifest,
                ParsedManifest::Index(index) => search.next_digest(&index)?,
            };
            let Some(next) = self.own_manifest(&reference.with_digest(&chosen)?)? else {
                return Ok(None);
            };
            indexes.insert(0, document.content);
            document = next.into();
        };
        progress.about(
            reference.tag().unwrap_or("latest"),
            format!("Pulling from {}", reference.path()),
        );
        let _hold = self.hold_marked(manifest.config().digest().as_ref(), options.gc_state);
        let image = self.receive_image(&document, &manifest).await?;
        let id = image.id().to_owned();
        self.keep_documents(&id, &indexes)?;
        let Some(is_new) = self.name_pulled(reference, &digest, &id, options.gc_state)? else {
            return Ok(None);
        };
        progress.status(format!("Digest: {digest}"));
        Ok(Some(PulledImage { id, digest, is_new }))
    }
}
