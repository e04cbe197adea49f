//! Pushing images: blobs that the registry lacks, then the manifest.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::json;
use skep_objects::reference::Reference;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tracing::{Instrument as _, Span, debug, info_span};

use super::blobs::digest_of;
use super::built::ImagePart;
use super::image::Image;
use super::import::manifest_of;
use super::index::{FirstManifest, LayerRecord, Record};
use super::manifest::{INDEX_TYPES, MANIFEST_TYPES};
use super::pins::{ContentPins, PinnedImage};
use super::progress::short;
use super::registry::{RegistryRoute, Session};
use super::store::Images;
use super::{ImageError, Progress, RegistryAuth};

fn push_span(reference: &Reference) -> Span {
    info_span!("push", image = %reference)
}

impl Images {
    /// Pushes a tag's image with its attestations, and returns the document that the tag refers to in the
    /// registry. Progress is reported as in Docker.
    pub async fn push(
        &self,
        reference: &Reference,
        auth: &RegistryAuth,
        progress: &Progress,
    ) -> Result<ImagePart, ImageError> {
        let reference = reference.clone().or_latest();
        // Reported first, even if the image turns out to be missing: clients look for errors after it.
        progress.status(format!(
            "The push refers to repository [{}]",
            reference.canonical_name()
        ));
        let image = match self.resolve(&reference.familiar()) {
            Err(ImageError::NotFound(_)) => return Err(self.not_local(&reference)),
            result => result?,
        };
        let pinned = self.pinned(image.id())?;
        self.push_pinned(&reference, &pinned, auth, progress).await
    }

    /// Like [`Images::push`], for one version of an image, whatever the tag refers to by now.
    pub async fn push_pinned(
        &self,
        reference: &Reference,
        pinned: &PinnedImage,
        auth: &RegistryAuth,
        progress: &Progress,
    ) -> Result<ImagePart, ImageError> {
        let pushed = self.push_tagged(reference.clone().or_latest(), pinned, auth, progress);
        pushed.instrument(push_span(reference)).await
    }

    async fn push_tagged(
        &self,
        reference: Reference,
        pinned: &PinnedImage,
        auth: &RegistryAuth,
        progress: &Progress,
    ) -> Result<ImagePart, ImageError> {
        let begun = Instant::now();
        let session = self.session_to_push(&reference, auth).await?;
        let _lock = self.lock_push(&reference, pinned.image.id()).await;
        let (image, _pins) = self.push_content(&session, pinned, progress).await?;
        let pushed = match image.record.attestations.is_empty() {
            true => self.push_manifest(&session, &image).await?,
            false => {
                let images = std::slice::from_ref(&image);
                self.push_documents(&session, images).await?
            }
        };
        let (digest, size) = (&pushed.digest, pushed.bytes);
        self.name_pushed(&reference, &image, digest)?;
        let tag = reference.tag().unwrap_or("latest");
        progress.status(format!("{tag}: digest: {digest} size: {size}"));
        progress.aux(json!({"Tag": tag, "Digest": digest, "Size": size}));
        let (id, name) = (reference.familiar(), reference.familiar_name());
        self.emit("push", &id, &name, self.labels_of(image.id()));
        self.0.times.push.since(begun);
        debug!(duration = ?begun.elapsed(), "image pushed");
        Ok(pushed)
    }

    /// One push of an image to a repository at a time. Docker's registry can answer `digest invalid` to concurrent ones.
    async fn lock_push(&self, reference: &Reference, id: &str) -> OwnedMutexGuard<()> {
        let key = format!("push {} {id}", reference.canonical_name());
        self.lock_of(&key).lock_owned().await
    }

    async fn session_to_push(
        &self,
        reference: &Reference,
        auth: &RegistryAuth,
    ) -> Result<Session, ImageError> {
        let config = self.0.registry.config();
        let begun = Instant::now();
        let mut route = RegistryRoute::to_push(config, reference, auth).await;
        let session = route.next().await?;
        debug!(duration = ?begun.elapsed(), "registry contacted");
        Ok(session)
    }

    /// Brings layers and configuration to the registry; gives the image with its layers as they were sent.
    async fn push_content(
        &self,
        session: &Session,
        pinned: &PinnedImage,
        progress: &Progress,
    ) -> Result<(Image, ContentPins), ImageError> {
        let image = pinned.image.clone();
        for layer in &image.record.layers {
            progress.step(&short(&layer.diff_id), "Preparing");
        }
        // Made before they are streamed: a closure over references is not general enough to be sent.
        let compressing = Arc::new(Mutex::new(()));
        let mut pushes = Vec::new();
        for layer in &image.record.layers {
            pushes.push(self.push_layer(session, layer, &compressing, progress));
        }
        let sent: Vec<(LayerRecord, ContentPins)> = stream::iter(pushes)
            .buffered(image.record.layers.len().max(1))
            .try_collect()
            .await?;
        let (layers, _pins): (Vec<_>, Vec<_>) = sent.into_iter().unzip();
        let (image, manifest) = self.keep_compressed(image, layers)?;
        let quiet = Progress::none();
        let config = image.record.config();
        self.push_blob(session, config, Vec::new(), String::new(), &quiet)
            .await?;
        Ok((image, manifest))
    }

    /// Pushes an image, by its id, under a name that it need not have here; gives its digest.
    pub async fn push_as(
        &self,
        reference: &Reference,
        id: &str,
        auth: &RegistryAuth,
        progress: &Progress,
    ) -> Result<String, ImageError> {
        let reference = reference.clone().or_latest();
        let session = self.session_to_push(&reference, auth).await?;
        let push = async {
            let _lock = self.lock_push(&reference, id).await;
            let pinned = self.pinned(id)?;
            let (image, _pins) = self.push_content(&session, &pinned, progress).await?;
            self.push_manifest(&session, &image).await?;
            Ok(image.record.manifest)
        };
        push.instrument(push_span(&reference)).await
    }

    /// Pushes images of several platforms as one.
    pub async fn push_index(
        &self,
        reference: &Reference,
        all: &[PinnedImage],
        auth: &RegistryAuth,
        progress: &Progress,
    ) -> Result<ImagePart, ImageError> {
        let reference = reference.clone().or_latest();
        let session = self.session_to_push(&reference, auth).await?;
        let push = async {
            let ids: String = all.iter().map(|it| it.image.id()).collect();
            let _lock = self.lock_push(&reference, &ids).await;
            let mut images = Vec::new();
            for pinned in all {
                images.push(self.push_content(&session, pinned, progress).await?);
            }
            let (images, _pins): (Vec<_>, Vec<_>) = images.into_iter().unzip();
            self.push_documents(&session, &images).await
        };
        push.instrument(push_span(&reference)).await
    }

    /// Uploads the manifests and attestations of images whose content is already pushed, and an index under the name.
    async fn push_documents(
        &self,
        session: &Session,
        images: &[Image],
    ) -> Result<ImagePart, ImageError> {
        for record in images.iter().map(|image| &image.record) {
            let manifest = self.0.blobs.document(&record.manifest)?;
            let put = session.put_manifest_at(&record.manifest, &record.manifest_type, manifest);
            put.await?;
        }
        let documents = self.index_documents(images)?;
        let _pins = self.pin(documents.blobs.iter().map(|blob| digest_of(blob)));
        // No record names them: they are only sent.
        self.0.owes_sweep.store(true, Ordering::Relaxed);
        let quiet = Progress::none();
        for blob in &documents.blobs {
            let digest = self.0.blobs.put(blob)?;
            self.push_blob(session, &digest, Vec::new(), String::new(), &quiet)
                .await?;
        }
        for manifest in documents.manifests {
            let digest = digest_of(&manifest);
            let put = session.put_manifest_at(&digest, MANIFEST_TYPES[0], manifest);
            put.await?;
        }
        let index = ImagePart::document(INDEX_TYPES[0], &documents.index);
        session
            .put_manifest(INDEX_TYPES[0], documents.index)
            .await?;
        Ok(index)
    }

    /// Docker tells a missing tag from a repository of which nothing is here.
    fn not_local(&self, reference: &Reference) -> ImageError {
        let repository = format!("{}:", reference.canonical_name());
        let index = self.index();
        let mut tags = index.names.tags.keys();
        match tags.any(|tag| tag.starts_with(&repository)) {
            true => ImageError::NotTagged(reference.familiar()),
            false => ImageError::NotLocal(reference.familiar_name()),
        }
    }

    async fn push_manifest(
        &self,
        session: &Session,
        image: &Image,
    ) -> Result<ImagePart, ImageError> {
        let manifest = self.0.blobs.document(&image.record.manifest)?;
        let mut retries = self.0.registry.retry_budget();
        let kind = &image.record.manifest_type;
        let begun = Instant::now();
        while let Err(error) = session.put_manifest(kind, manifest.clone()).await {
            tokio::time::sleep(retries.delay_after(error)?).await;
        }
        debug!(duration = ?begun.elapsed(), "manifest uploaded");
        Ok(ImagePart::document(kind, &manifest))
    }

    fn name_pushed(
        &self,
        reference: &Reference,
        image: &Image,
        digest: &str,
    ) -> Result<(), ImageError> {
        let name = reference.with_digest(digest)?.to_string();
        let mut index = self.index();
        if !index.records.contains_key(image.id()) {
            return Ok(());
        }
        index.rename(|names| {
            names.digests.insert(name, image.id().to_owned());
            if let Some(info) = names.tag_infos.get_mut(&reference.to_string()) {
                info.is_built = false;
            }
        })
    }

    /// Keeps an image's layers as they were sent, in place of what they were. Returns it in that form, with a pin on its
    /// manifest.
    pub(super) fn keep_compressed(
        &self,
        image: Image,
        layers: Vec<LayerRecord>,
    ) -> Result<(Image, ContentPins), ImageError> {
        let was_sent = |(old, new): (&LayerRecord, &LayerRecord)| old.blob == new.blob;
        let old = &image.record;
        if old.layers.iter().zip(&layers).all(was_sent) {
            let pin = self.pin([old.manifest.clone()]);
            return Ok((image, pin));
        }
        let annotations = self.annotations_of(&image)?;
        let config_bytes = self.0.blobs.size(old.config())?;
        let manifest = manifest_of(old.config(), config_bytes, &layers, &annotations);
        let pin = self.pin([digest_of(&manifest)]);
        let manifest = self.0.blobs.put(&manifest)?;
        let first = FirstManifest {
            digest: old.manifest.clone(),
            bytes: self.0.blobs.size(&old.manifest)?,
        };
        let compressed = |record: &Record| Record {
            layers: layers.clone(),
            manifest: manifest.clone(),
            first_manifest: record.first_manifest.clone().or(Some(first.clone())),
            ..record.clone()
        };
        let mut index = self.index();
        let stored = index.records.get(image.id()).cloned();
        let stored = stored.ok_or_else(|| ImageError::NotFound(image.id().to_owned()))?;
        // A later build may have replaced the manifest or the attestations. Its changes stay.
        if stored.manifest == old.manifest {
            index.put(compressed(&stored))?;
        }
        drop(index);
        self.remove_blobs_of(old)?;
        let record = compressed(old);
        Ok((Image { record, ..image }, pin))
    }

    fn annotations_of(&self, image: &Image) -> Result<BTreeMap<String, String>, ImageError> {
        #[derive(serde::Deserialize)]
        struct Annotated {
            #[serde(default)]
            annotations: BTreeMap<String, String>,
        }
        let manifest = self.0.blobs.document(&image.record.manifest)?;
        let manifest: Annotated = serde_json::from_slice(&manifest)
            .map_err(|error| ImageError::invalid("manifest", error))?;
        Ok(manifest.annotations)
    }

    /// Removes blobs of an older form of an image that nothing names any more.
    fn remove_blobs_of(&self, old: &Record) -> Result<(), ImageError> {
        let layers = old.layers.iter().map(|layer| &layer.blob);
        layers
            .chain([&old.manifest])
            .try_for_each(|blob| self.remove_unnamed(blob))
    }
}
