//! Describes a service's image by its digest.

use skep_objects::reference::Reference;

use super::Source;
use crate::manifest::{ParsedManifest, parse};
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
}
