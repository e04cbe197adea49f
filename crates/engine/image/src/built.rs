//! Images that a builder makes of directories.
//!
//! A layer stays where it was made: `layers/<26 hex>/diff` is a link to it. Its archive is written on
//! demand, by a push or a save.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use tokio::sync::OwnedMutexGuard;

use super::blobs::digest_of;
use super::import::{CONFIG_TYPE, LAYER_TAR};
use super::index::LayerRecord;
use super::pins::{ContentPins, ImageHold};
use super::store::Images;
use super::{Image, ImageError};
use crate::archive::Writer;
use crate::pipe::Pipe;
use crate::sha256::Sha256;

/// What is known of a layer once its archive was gone through.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LayerMeasure {
    /// Digest of the archive.
    pub diff_id: String,
    pub archive_bytes: u64,
    pub content_bytes: u64,
}

impl LayerMeasure {
    /// Goes through a directory in overlayfs's form.
    pub fn of(dir: &Path) -> Result<Self, ImageError> {
        let mut meter = Meter::default();
        let content_bytes =
            write_archive(dir, &mut meter, None).map_err(ImageError::io("read", dir))?;
        Ok(Self {
            diff_id: format!("sha256:{}", hex::encode(meter.hash.finalize())),
            archive_bytes: meter.bytes,
            content_bytes,
        })
    }

    /// The layer as an image's record has it.
    pub fn record(&self) -> LayerRecord {
        LayerRecord {
            diff_id: self.diff_id.clone(),
            blob: self.diff_id.clone(),
            media_type: LAYER_TAR.to_owned(),
            blob_bytes: self.archive_bytes,
            size_bytes: self.content_bytes,
        }
    }
}

#[derive(Default)]
struct Meter {
    hash: Sha256,
    bytes: u64,
}

impl Write for Meter {
    fn write(&mut self, content: &[u8]) -> io::Result<usize> {
        self.hash.update(content);
        self.bytes += content.len() as u64;
        Ok(content.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Gives the bytes of file content.
fn write_archive(dir: &Path, to: impl Write, newest: Option<i64>) -> io::Result<u64> {
    let mut tar = Writer::new(to).with_newest(newest);
    tar.append_layer(dir, &|_| false)?;
    let content_bytes = tar.content_bytes();
    tar.finish()?;
    Ok(content_bytes)
}

/// Keeps a layer that no image has yet.
pub struct LayerHold {
    _pins: [ContentPins; 2],
}

impl std::fmt::Debug for LayerHold {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LayerHold").finish_non_exhaustive()
    }
}

/// One layer of a built image.
#[derive(Debug, Clone)]
pub struct BuiltLayer {
    /// As the image's record will have it.
    pub record: LayerRecord,
    /// Its location, if the store does not have it.
    pub dir: Option<PathBuf>,
}

#[derive(Debug, Clone, Default)]
pub struct BuiltImage {
    /// The configuration, as its digest counts.
    pub config: Vec<u8>,
    /// The layers, lowest first.
    pub layers: Vec<BuiltLayer>,
    pub annotations: BTreeMap<String, String>,
}

/// A blob of an image.
#[derive(Debug, Clone)]
pub struct ImagePart {
    pub digest: String,
    pub media_type: String,
    pub bytes: u64,
    layer: Option<LayerRecord>,
}

impl ImagePart {
    /// A document in memory.
    pub(super) fn document(media_type: &str, content: &[u8]) -> Self {
        Self {
            digest: digest_of(content),
            media_type: media_type.to_owned(),
            bytes: content.len() as u64,
            layer: None,
        }
    }
}

impl Images {
    /// Builds with the same result share one record. Under this lock, each stores its own annotations and attestations,
    /// and pins that version for its export.
    pub async fn lock_built(&self, built: &BuiltImage) -> OwnedMutexGuard<()> {
        let key = format!("build {}", digest_of(&built.config));
        self.lock_of(&key).lock_owned().await
    }

    /// Imports an image whose layers are in persistent directories: their owner says with
    /// [`Images::take_over`] when they are to be removed. Until [`Images::settle`] a power loss drops the
    /// image. It is not removed while the returned guard exists. Blocks.
    pub fn keep_built(&self, built: BuiltImage) -> Result<ImageHold, ImageError> {
        let hold = self.hold_ahead(&digest_of(&built.config));
        if built.annotations.is_empty() && self.by_id(hold.id()).is_ok() {
            return Ok(hold);
        }
        let diffs = built.layers.iter().map(|layer| &layer.record);
        let _pins = self.pin(diffs.flat_map(|layer| [layer.diff_id.clone(), layer.blob.clone()]));
        for layer in &built.layers {
            self.link_built(layer)?;
        }
        let layers = built.layers.into_iter().map(|layer| layer.record);
        self.record(&built.config, layers.collect(), None, &built.annotations)?;
        Ok(hold)
    }

    /// Makes a directory elsewhere a layer, unless that is here.
    pub(super) fn link_built(&self, layer: &BuiltLayer) -> Result<(), ImageError> {
        let record = &layer.record;
        match &layer.dir {
            _ if self.0.layers.has(&record.diff_id) => Ok(()),
            Some(dir) => self.0.layers.link(record, dir),
            None => Err(ImageError::NotFound(record.diff_id.clone())),
        }
    }

    /// Brings built images to the disk. Blocks.
    pub fn settle(&self) -> Result<(), ImageError> {
        self.0.layers.settle()
    }

    /// Imports a directory as a separate layer, with no file newer than `newest`, in seconds since 1970.
    /// Blocks.
    pub fn keep_rewritten(
        &self,
        dir: &Path,
        newest: i64,
    ) -> Result<(LayerRecord, LayerHold), ImageError> {
        let dir = dir.to_owned();
        let archive = Pipe::fill(move |to| write_archive(&dir, to, Some(newest)).map(drop));
        let archive = archive.map_err(|source| ImageError::Stream {
            what: "open a pipe",
            source,
        })?;
        let (record, pins) = self.keep_layer(None, archive)?;
        Ok((record, LayerHold { _pins: pins }))
    }

    /// The configuration of an image as it is.
    pub fn config_document(&self, id: &str) -> Result<Vec<u8>, ImageError> {
        self.0.blobs.document(self.record_of(id)?.config())
    }

    /// What an image consists of, as it is saved: the layers, the configuration, the manifest.
    pub fn parts(&self, id: &str) -> Result<Vec<ImagePart>, ImageError> {
        let record = self.by_id(id)?.record;
        let document = |digest: &str, media_type: &str| {
            Ok::<_, ImageError>(ImagePart {
                digest: digest.to_owned(),
                media_type: media_type.to_owned(),
                bytes: self.0.blobs.size(digest)?,
                layer: None,
            })
        };
        let layer = |layer: &LayerRecord| ImagePart {
            digest: layer.blob.clone(),
            media_type: layer.media_type.clone(),
            bytes: layer.blob_bytes,
            layer: Some(layer.clone()),
        };
        let mut parts: Vec<ImagePart> = record.layers.iter().map(layer).collect();
        parts.push(document(record.config(), CONFIG_TYPE)?);
        parts.push(document(&record.manifest, &record.manifest_type)?);
        Ok(parts)
    }

    pub fn manifest_part(&self, image: &Image) -> Result<ImagePart, ImageError> {
        let (digest, media_type) = (&image.record.manifest, &image.record.manifest_type);
        Ok(ImagePart {
            digest: digest.clone(),
            media_type: media_type.clone(),
            bytes: self.0.blobs.size(digest)?,
            layer: None,
        })
    }

    /// The content of a part. Blocks.
    pub fn open_part(&self, part: &ImagePart) -> Result<Box<dyn Read + Send>, ImageError> {
        match &part.layer {
            Some(layer) => self.layer_stream(layer),
            None => Ok(Box::new(self.0.blobs.open_blob(&part.digest)?)),
        }
    }

    /// Hands a layer's directory to another owner, which returns it with [`Images::take_over`].
    pub fn lend(&self, diff_id: &str, dir: &Path) -> Result<bool, ImageError> {
        let _index = self.index();
        self.0.layers.lend(diff_id, dir)
    }

    /// Moves a directory into the store if a layer is a link to it. Tells whether it did: then the directory
    /// is the store's, and what remains in its place is to be removed.
    pub fn take_over(&self, diff_id: &str, dir: &Path) -> Result<bool, ImageError> {
        let _index = self.index();
        self.0.layers.take_over(diff_id, dir)
    }

    /// Directories elsewhere that layers are links to, with what the names of their diff ids begin with.
    pub fn linked_layers(&self) -> Result<Vec<(String, PathBuf)>, ImageError> {
        self.0.layers.links()
    }

    /// A layer in its transfer form: its blob, or its archive where it has none.
    pub(super) fn layer_stream(
        &self,
        layer: &LayerRecord,
    ) -> Result<Box<dyn Read + Send>, ImageError> {
        if layer.media_type != LAYER_TAR || self.0.blobs.has(&layer.blob) {
            return Ok(Box::new(self.0.blobs.open_blob(&layer.blob)?));
        }
        // The name of the layer, not of what it is a link to: that may go meanwhile.
        let dir = self.0.layers.path(&layer.diff_id);
        let (recipe, diff_id) = (self.0.layers.recipe(&layer.diff_id), layer.diff_id.clone());
        let pipe = Pipe::fill(move |to| match recipe {
            Some(recipe) => recipe.write(&dir, &diff_id, to),
            None => write_archive(&dir, to, None).map(drop),
        });
        let pipe = pipe.map_err(|source| ImageError::Stream {
            what: "open a pipe",
            source,
        })?;
        Ok(Box::new(pipe))
    }
}
