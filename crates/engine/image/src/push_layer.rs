//! Brings the layers of an image to a registry. Those that were made here are compressed first, and large ones sent
//! at the same time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use skep_objects::reference::Reference;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tracing::{Span, debug};

use super::import::{LAYER_GZIP, LAYER_TAR};
use super::index::LayerRecord;
use super::pins::ContentPins;
use super::progress::short;
use super::registry::{BlobOrigin, FileContent, FileUpload, Session};
use super::store::Images;
use super::{ImageError, Progress};
use crate::compression::gzip;
use crate::growing_file::{GrowthSender, growing_file};

/// Smaller layers are there as soon as they would be asked for.
const STREAMED_FROM_BYTES: u64 = 4 << 20;

impl Images {
    /// Other repositories of the same registry that have a blob, as far as is known here: images with it
    /// came from there, or went there.
    fn other_repositories(&self, blob: &str, target: &Reference) -> Vec<String> {
        let index = self.index();
        let has_it = |id: &String| {
            let record = index.records.get(id);
            record.is_some_and(|record| record.layers.iter().any(|layer| layer.blob == blob))
        };
        let names = index.names.digests.iter();
        let names = names.filter(|(_, id)| has_it(id));
        let repositories = names.filter_map(|(name, _)| Reference::parse(name).ok());
        let others = repositories
            .filter(|other| other.domain() == target.domain() && other.path() != target.path());
        let paths: BTreeSet<String> = others.map(|other| other.path().to_owned()).collect();
        paths.into_iter().collect()
    }

    pub(super) async fn push_blob(
        &self,
        session: &Session,
        digest: &str,
        others: Vec<String>,
        name: String,
        progress: &Progress,
    ) -> Result<(), ImageError> {
        let file = FileUpload {
            content: FileContent::Whole {
                path: self.0.blobs.path(digest),
                bytes: self.0.blobs.size(digest)?,
            },
            name,
            progress: progress.clone(),
        };
        self.push_file(session, digest, &file, &others).await
    }

    /// Brings a file to a repository, as the blob of this digest.
    pub(super) async fn push_file(
        &self,
        session: &Session,
        digest: &str,
        file: &FileUpload,
        others: &[String],
    ) -> Result<(), ImageError> {
        let turns = self.0.registry.uploads();
        let _turn = turns.acquire().await.map_err(|_| ImageError::Interrupted)?;
        let mut retries = self.0.registry.retry_budget();
        let origin = loop {
            match session.ensure_blob(digest, file, others).await {
                Ok(origin) => break origin,
                Err(error) => retries.wait(error, &file.name, &file.progress).await?,
            }
        };
        let step = match origin {
            BlobOrigin::Existing => "Layer already exists".to_owned(),
            BlobOrigin::Mounted(other) => format!("Mounted from {other}"),
            BlobOrigin::Uploaded => "Pushed".to_owned(),
        };
        file.progress.step(&file.name, &step);
        Ok(())
    }

    /// Sends one layer. Gives it as it was sent.
    pub(super) async fn push_layer(
        &self,
        session: &Session,
        layer: &LayerRecord,
        compressing: &Arc<Mutex<()>>,
        progress: &Progress,
    ) -> Result<(LayerRecord, ContentPins), ImageError> {
        let begun = Instant::now();
        let name = short(&layer.diff_id);
        let pushed = || debug!(layer = name, duration = ?begun.elapsed(), "layer pushed");
        let (layer, pins) = if layer.media_type != LAYER_TAR {
            (layer.clone(), self.pin([layer.blob.clone()]))
        } else if let Some(compressed) = self.compressed_before(layer) {
            compressed
        } else {
            let turn = compressing.clone().lock_owned().await;
            let (compressed, is_there) = self
                .compress_and_push(session, layer, turn, progress)
                .await?;
            if is_there {
                pushed();
                return Ok(compressed);
            }
            compressed
        };
        let others = self.other_repositories(&layer.blob, session.reference());
        self.push_blob(session, &layer.blob, others, name.clone(), progress)
            .await?;
        pushed();
        Ok((layer, pins))
    }

    /// Compresses a layer that was made here and is stored uncompressed, on all processors. A large one is sent at the
    /// same time, if there is a free upload; returns whether it has arrived. If not, it is to be sent whole.
    async fn compress_and_push(
        &self,
        session: &Session,
        layer: &LayerRecord,
        turn: OwnedMutexGuard<()>,
        progress: &Progress,
    ) -> Result<((LayerRecord, ContentPins), bool), ImageError> {
        let turns = self.0.registry.uploads();
        let is_large = layer.blob_bytes >= STREAMED_FROM_BYTES;
        let upload_turn = turns.try_acquire().ok().filter(|_| is_large);
        let upload = match &upload_turn {
            Some(_) => self.begin_stream(session).await?,
            None => None,
        };
        let (growth, growing) = growing_file();
        let name = short(&layer.diff_id);
        let (images, plain) = (self.clone(), layer.clone());
        let (compressing_progress, id) = (progress.clone(), name.clone());
        let span = Span::current();
        let work = move || {
            span.in_scope(|| images.compress(plain, &id, &compressing_progress, turn, growth))
        };
        let compressing = skep_async::spawn_blocking(work);
        let file = FileUpload {
            content: FileContent::Growing(growing),
            name,
            progress: progress.clone(),
        };
        let streaming = async {
            match upload {
                Some(upload) => session.stream_file(&file, upload).await.map(Some),
                None => Ok(None),
            }
        };
        let (compressed, streamed) = tokio::join!(compressing, streaming);
        let compressed = compressed.map_err(|_| ImageError::Interrupted)??;
        let arrived = match streamed {
            Ok(Some(upload)) => session
                .finish_upload(&upload, &compressed.0.blob)
                .await
                .map(|()| true),
            Ok(None) => Ok(false),
            Err(error) => Err(error),
        };
        match &arrived {
            Ok(true) => progress.step(&file.name, "Pushed"),
            Ok(false) => {}
            Err(error) => {
                debug!(layer = file.name, %error, "layer upload failed, retrying")
            }
        }
        Ok((compressed, arrived.unwrap_or(false)))
    }

    /// A refusal ends the push before anything is compressed for it. After a fault that may pass there is no
    /// upload yet.
    async fn begin_stream(&self, session: &Session) -> Result<Option<String>, ImageError> {
        match session.begin_upload().await {
            Ok(upload) => Ok(Some(upload)),
            Err(error) => self
                .0
                .registry
                .retry_budget()
                .delay_after(error)
                .map(|_| None),
        }
    }

    /// The same layer as another image has it that was pushed or pulled: a new build shares most of its
    /// layers with the one before.
    pub(super) fn compressed_before(
        &self,
        layer: &LayerRecord,
    ) -> Option<(LayerRecord, ContentPins)> {
        let index = self.index();
        let mut others = index.records.values().flat_map(|record| &record.layers);
        let found = others
            .find(|other| other.diff_id == layer.diff_id && other.media_type != LAYER_TAR)?
            .clone();
        // Before the index is unlocked, so that it cannot be removed meanwhile.
        let pins = self.pin([found.blob.clone()]);
        Some((found, pins))
    }

    pub(super) fn compress(
        &self,
        layer: LayerRecord,
        name: &str,
        progress: &Progress,
        turn: OwnedMutexGuard<()>,
        growth: GrowthSender,
    ) -> Result<(LayerRecord, ContentPins), ImageError> {
        let begun = Instant::now();
        let content = self.layer_stream(&layer)?;
        let content = progress.reader(content, name, "Compressing", layer.blob_bytes);
        let mut writer = self.0.blobs.writer()?;
        let reader = writer.reader()?;
        gzip(content, growth.writer(reader, &mut writer)).map_err(|source| ImageError::Stream {
            what: "compress layer",
            source,
        })?;
        growth.finish();
        debug!(layer = name, duration = ?begun.elapsed(), "layer compressed");
        // The disk sync overlaps with compressing the next layer.
        drop(turn);
        let pins = self.pin([writer.digest()]);
        // Should the push fail, no record will name it.
        self.0.owes_sweep.store(true, Ordering::Relaxed);
        let (blob, blob_bytes) = writer.finish(None)?;
        let compressed = LayerRecord {
            blob,
            blob_bytes,
            media_type: LAYER_GZIP.to_owned(),
            ..layer
        };
        Ok((compressed, pins))
    }
}
