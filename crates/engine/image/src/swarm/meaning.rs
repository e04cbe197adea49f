//! Describes a service's image by its digest.

use skep_objects::reference::Reference;

use super::Source;
use crate::manifest::{FetchedManifest, ParsedManifest, PlatformSearch, parse};
use crate::registry::platforms_of;
use crate::{Distribution, ImageConfig, ImageError, Images, RegistryAuth};

impl Images {
    /// Whether the digest of a name is that of the image which has the name's tag here. Archives that were loaded on
    /// several nodes are the same image everywhere.
    pub async fn is_made_here_too(&self, reference: &Reference) -> bool {
        let (Some(tag), Some(digest)) = (reference.tag(), reference.digest()) else {
            return false;
        };
        let Ok(tagged) = reference.with_tag(tag) else {
            return false;
        };
        let Some(tag) = self.local_tag(&tagged).filter(|it| it.info.is_built) else {
            return false;
        };
        self.digest_of_tag(&tagged, &tag)
            .await
            .is_ok_and(|here| here == digest)
    }

    /// Describes an image by its digest, from the documents on this node or on others.
    ///
    /// # Errors
    /// No node gives them, and neither does the registry.
    pub async fn describe(
        &self,
        name: &Reference,
        digest: &str,
        auth: &RegistryAuth,
    ) -> Result<Distribution, ImageError> {
        let pinned = name.with_digest(digest)?;
        let source = Source::new(self, &pinned, auth).await;
        let top = self.top_document(&source, &pinned).await?;
        let platforms = match parse(&top)? {
            ParsedManifest::Index(index) => platforms_of(&index).collect(),
            ParsedManifest::Manifest(manifest) => {
                let digest = manifest.config().digest().to_string();
                let config = self.config_of_manifest(&source, &top, &digest).await?;
                vec![(config.architecture, config.os, config.variant)]
            }
        };
        Ok(Distribution {
            size_bytes: top.content.len() as u64,
            digest: top.digest,
            media_type: top.media_type,
            platforms,
        })
    }

    /// The configuration of a service's image, without a pull. An index gives that for this host's platform, or else its first.
    ///
    /// # Errors
    /// This node lacks the image, and the name has no digest, or neither another node nor the registry gives it.
    pub async fn service_config(
        &self,
        image: &str,
        auth: &RegistryAuth,
    ) -> Result<ImageConfig, ImageError> {
        let local = self.resolve(image).map(|it| it.config);
        let Some((name, digest)) = image.split_once('@').filter(|_| local.is_err()) else {
            return local;
        };
        let pinned = Reference::parse(name)?.with_digest(digest)?;
        let source = Source::new(self, &pinned, auth).await;
        let mut document = self.top_document(&source, &pinned).await?;
        let mut search = PlatformSearch::new(None);
        let manifest = loop {
            let index = match parse(&document)? {
                ParsedManifest::Manifest(manifest) => break manifest,
                ParsedManifest::Index(index) => index,
            };
            let first = index.manifests().first();
            let chosen = match (search.next_digest(&index), first) {
                (Err(ImageError::NoPlatform { .. }), Some(first)) => first.digest().to_string(),
                (chosen, _) => chosen?,
            };
            document = source.manifest(&chosen).await?;
        };
        let digest = manifest.config().digest().to_string();
        self.config_of_manifest(&source, &document, &digest).await
    }

    async fn top_document(
        &self,
        source: &Source,
        pinned: &Reference,
    ) -> Result<FetchedManifest, ImageError> {
        match self.served_manifest(pinned, true).await {
            Ok(here) => Ok(here.into()),
            Err(_) => source.top(pinned.digest()).await,
        }
    }

    async fn config_of_manifest(
        &self,
        source: &Source,
        manifest: &FetchedManifest,
        digest: &str,
    ) -> Result<ImageConfig, ImageError> {
        source.know(&manifest.content);
        let config = match self.0.blobs.document(digest) {
            Ok(here) => here,
            Err(_) => source.config(digest).await?,
        };
        ImageConfig::decode(&config)
    }
}
