//! Images in transfer form: locally built layers are compressed, and the documents that refer to an image are stored with
//! it.

use std::sync::Arc;

use tokio::sync::Mutex;

use super::attestations::IndexDocuments;
use super::blobs::digest_of;
use super::image::Image;
use super::import::LAYER_TAR;
use super::index::{LayerRecord, Record};
use super::pins::ContentPins;
use super::progress::short;
use super::store::Images;
use super::{ImageError, Progress};
use crate::growing_file::growing_file;

/// An image that keeps arriving under new indexes keeps those that may still be requested.
const MAX_DOCUMENTS: usize = 16;

impl Images {
    /// An image with the manifest that a push gives it. Its layers are compressed the first time, and kept so.
    pub async fn packed(&self, id: &str) -> Result<Image, ImageError> {
        let turn = self.lock_of(id).lock_owned().await;
        let (images, id) = (self.clone(), id.to_owned());
        // It outlives a caller that gives up. Otherwise each retry would begin again, beside the abandoned work.
        let packing = skep_async::spawn(async move {
            let _turn = turn;
            images.pack(&id).await
        });
        packing.await.map_err(|_| ImageError::Interrupted)?
    }

    async fn pack(&self, id: &str) -> Result<Image, ImageError> {
        let pinned = self.pinned(id)?;
        let image = pinned.image.clone();
        let record = &image.record;
        if !record.layers.iter().any(is_plain) {
            return Ok(image);
        }
        let mut layers = Vec::new();
        let mut pins = Vec::new();
        for layer in &record.layers {
            let (layer, pin) = self.packed_layer(layer).await?;
            layers.push(layer);
            pins.push(pin);
        }
        self.on_disk(move |images| images.keep_compressed(image, layers))
            .await?;
        self.by_id(id)
    }

    async fn packed_layer(
        &self,
        layer: &LayerRecord,
    ) -> Result<(LayerRecord, ContentPins), ImageError> {
        if !is_plain(layer) {
            return Ok((layer.clone(), self.pin([layer.blob.clone()])));
        }
        if let Some(before) = self.compressed_before(layer) {
            return Ok(before);
        }
        let turn = Arc::new(Mutex::new(())).lock_owned().await;
        let layer = layer.clone();
        self.on_disk(move |images| {
            let name = short(&layer.diff_id);
            let (growth, _) = growing_file();
            images.compress(layer, &name, &Progress::none(), turn, growth)
        })
        .await
    }

    /// Keeps documents that lead to an image, the newest index last, until the image goes.
    pub(super) fn keep_documents(
        &self,
        id: &str,
        documents: &[impl AsRef<[u8]>],
    ) -> Result<(), ImageError> {
        let digests: Vec<String> = documents
            .iter()
            .map(|document| digest_of(document.as_ref()))
            .collect();
        let _pins = self.pin(digests.iter().cloned());
        for document in documents {
            self.0.blobs.put(document.as_ref())?;
        }
        let mut index = self.index();
        let Some(record) = index.records.get(id) else {
            return Ok(());
        };
        if record.documents.ends_with(&digests) {
            return Ok(());
        }
        let mut record = record.clone();
        record.documents.retain(|old| !digests.contains(old));
        record.documents.extend(digests);
        let surplus = record.documents.len().saturating_sub(MAX_DOCUMENTS);
        record.documents.drain(..surplus);
        index.put(record)
    }

    /// Stores the index of an image and its attestations, as a push builds it.
    pub(super) fn keep_attestations_index(&self, image: &Image) -> Result<(), ImageError> {
        let IndexDocuments {
            mut blobs,
            manifests,
            index,
        } = self.index_documents(std::slice::from_ref(image))?;
        blobs.extend(manifests);
        blobs.push(index);
        self.keep_documents(image.id(), &blobs)
    }
}

/// Whether a layer is still stored as it was built: a push never sends it in that form.
fn is_plain(layer: &LayerRecord) -> bool {
    layer.media_type == LAYER_TAR
}

impl Record {
    /// Whether all that its manifest names is here as a blob, so that it can be handed on at once.
    pub(super) fn is_packed(&self) -> bool {
        !self.layers.iter().any(is_plain)
    }
}
