//! Resolves a service's image name: all its tasks run the image that the name refers to on the node that receives the
//! request.
//!
//! An image from a registry follows that registry. A locally built or loaded image resolves to itself, as does any
//! image whose registry is unreachable.

use std::time::Duration;

use skep_objects::reference::Reference;
use tracing::debug;

use super::Source;
use crate::manifest::{FetchedManifest, ParsedManifest, parse};
use crate::registry::platforms_of;
use crate::{Distribution, Image, ImageConfig, ImageError, Images, RegistryAuth};

/// How long a registry may take where there is an image here.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(3);

impl Images {
    /// What a name means now.
    ///
    /// # Errors
    /// There is no such image here, and the registry's answer is the error.
    pub async fn meaning(
        &self,
        reference: &Reference,
        auth: &RegistryAuth,
    ) -> Result<Distribution, ImageError> {
        if let Some(here) = self.made_here(reference).await? {
            return Ok(here);
        }
        let reference = reference.clone().or_latest();
        let asked = self.distribution(&reference, auth);
        let Ok(image) = self.resolve(&reference.to_string()) else {
            return asked.await;
        };
        let silent = || ImageError::Unreachable("the registry does not answer".to_owned());
        let answered = tokio::time::timeout(REGISTRY_TIMEOUT, asked).await;
        match answered.unwrap_or_else(|_| Err(silent())) {
            Ok(found) => Ok(found),
            Err(error) => {
                let name = reference.familiar();
                debug!(%error, image = name, "resolving an image in the registry failed, using the local image");
                self.described(&reference, &image).await
            }
        }
    }

    /// The same for an image that was made or loaded here; none for others.
    ///
    /// # Errors
    /// The image cannot be read.
    pub async fn made_here(
        &self,
        reference: &Reference,
    ) -> Result<Option<Distribution>, ImageError> {
        let reference = reference.clone().or_latest();
        match self.resolve(&reference.to_string()) {
            Ok(image) if !came_from_registry(&image, &reference) => {
                self.described(&reference, &image).await.map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Whether the digest of a name is that of the image which has the name's tag here. Archives that were loaded on
    /// several nodes are the same image everywhere.
    pub async fn is_made_here_too(&self, reference: &Reference) -> bool {
        let (Some(tag), Some(digest)) = (reference.tag(), reference.digest()) else {
            return false;
        };
        let Ok(tagged) = reference.with_tag(tag) else {
            return false;
        };
        let here = self.made_here(&tagged).await;
        here.is_ok_and(|here| here.is_some_and(|here| here.digest == digest))
    }

    /// The digest that a tag has on another node, if one has the tag.
    pub async fn digest_on_other_nodes(
        &self,
        name: &Reference,
        auth: &RegistryAuth,
    ) -> Option<String> {
        let source = Source::new(self, name, auth).await;
        source.digest_of_node().await.map(|(digest, _)| digest)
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
        let top = match self.served_manifest(&pinned, true).await {
            Ok(here) => here.into(),
            Err(_) => source.top(Some(digest)).await?,
        };
        let platforms = match parse(&top)? {
            ParsedManifest::Index(index) => platforms_of(&index)
                .filter(|it| it.1 != "unknown")
                .collect(),
            ParsedManifest::Manifest(manifest) => {
                let digest = manifest.config().digest().to_string();
                source.know(&top.content);
                let config = match self.0.blobs.document(&digest) {
                    Ok(here) => here,
                    Err(_) => source.config(&digest).await?,
                };
                let config = ImageConfig::decode(&config)?;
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

    async fn described(
        &self,
        reference: &Reference,
        image: &Image,
    ) -> Result<Distribution, ImageError> {
        let served = self.served_manifest(reference, true).await?;
        // A task may be on another node at once, which then asks for the image.
        self.tell_others().await;
        let document = FetchedManifest::from(served);
        let own = image.config.platform();
        let own = (own.architecture, own.os, own.variant);
        let platforms = match parse(&document)? {
            ParsedManifest::Index(index) => {
                let platforms = platforms_of(&index);
                let mut platforms: Vec<_> = platforms.filter(|it| it.1 != "unknown").collect();
                if platforms.is_empty() {
                    platforms.push(own);
                }
                platforms
            }
            ParsedManifest::Manifest(_) => vec![own],
        };
        Ok(Distribution {
            size_bytes: document.content.len() as u64,
            digest: document.digest,
            media_type: document.media_type,
            platforms,
        })
    }
}

/// Whether a registry has called it so, as far as is known here.
fn came_from_registry(image: &Image, reference: &Reference) -> bool {
    let name = reference.canonical_name();
    let mut digests = image.digests.iter();
    digests.any(|digest| digest.canonical_name() == name)
}
