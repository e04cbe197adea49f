//! Images made here: imported file systems, and layers committed from containers.

use std::collections::BTreeMap;
use std::io::Read;

use serde_json::{Map, Value, json};
use skep_objects::platform::Platform;
use skep_objects::reference::Reference;

use super::ImageError;
use super::blobs::digest_of;
use super::built::BuiltLayer;
use super::config::HistoryEntry;
use super::image::Image;
use super::index::{LayerRecord, Record};
use super::manifest::MANIFEST_TYPES;
use super::pins::{ContentPins, ImageHold};
use super::steps::ImageStep;
use super::store::Images;
use crate::compression::{CompressionFormat, DetectedStream};

pub(super) const CONFIG_TYPE: &str = "application/vnd.oci.image.config.v1+json";
pub(super) const LAYER_GZIP: &str = "application/vnd.oci.image.layer.v1.tar+gzip";
const LAYER_ZSTD: &str = "application/vnd.oci.image.layer.v1.tar+zstd";
pub(super) const LAYER_TAR: &str = "application/vnd.oci.image.layer.v1.tar";

/// What a new image says of itself.
#[derive(Debug, Clone, Default)]
pub struct ImportOptions {
    /// How to run it: Docker's container config in JSON.
    pub config: Map<String, Value>,
    /// The history's comment.
    pub message: String,
    /// The history's command.
    pub created_by: String,
    pub author: String,
    /// What it runs on; the host's without one.
    pub platform: Option<Platform>,
}

impl ImportOptions {
    /// Refuses what could never start.
    pub fn check(&self) -> Result<(), ImageError> {
        match &self.platform {
            Some(platform) if platform.os != Platform::host().os => Err(ImageError::OtherKind(
                "operating system is not supported".to_owned(),
            )),
            _ => Ok(()),
        }
    }
}

impl Images {
    /// Makes an image of one layer from a tar stream, compressed or not. Blocks on the stream.
    pub fn import(
        &self,
        stream: impl Read,
        tag: Option<&Reference>,
        options: &ImportOptions,
    ) -> Result<Image, ImageError> {
        let (image, _hold) = self.create(None, stream, options)?;
        let id = image.id();
        if let Some(tag) = tag {
            self.tag(id, tag)?;
        }
        self.emit("import", id, id, self.labels_of(id));
        self.by_id(id)
    }

    /// Makes an image from another and one more layer. It is not removed while the returned guard exists. Blocks
    /// on the stream.
    pub fn create(
        &self,
        parent: Option<&Image>,
        stream: impl Read,
        options: &ImportOptions,
    ) -> Result<(Image, ImageHold), ImageError> {
        let (record, _pins) = self.keep_layer(None, stream)?;
        let step = ImageStep {
            config: options.config.clone(),
            author: options.author.clone(),
            history: HistoryEntry {
                comment: options.message.clone(),
                created_by: options.created_by.clone(),
                author: options.author.clone(),
                ..HistoryEntry::default()
            },
            layer: Some(BuiltLayer { record, dir: None }),
            platform: options.platform.clone(),
        };
        self.add_step(parent, step)
    }

    /// Stores a layer and unpacks it. Neither is removed while the returned guard exists.
    pub(super) fn keep_layer(
        &self,
        diff_id: Option<&str>,
        stream: impl Read,
    ) -> Result<(LayerRecord, [ContentPins; 2]), ImageError> {
        let mut writer = self.0.blobs.writer()?;
        let kept = DetectedStream::new(stream).and_then(|peeked| {
            // What no registry takes as a layer is kept as plain tar.
            let mut stream = match peeked.form.is_of_layers() {
                true => Box::new(peeked.stream),
                false => peeked.decompressed()?,
            };
            std::io::copy(&mut stream, &mut writer)
        });
        kept.map_err(|source| ImageError::Stream {
            what: "read layer",
            source,
        })?;
        let blob_pin = self.pin([writer.digest()]);
        let (blob, blob_bytes) = writer.finish(None)?;
        let diff_pin = self.pin(diff_id.map(str::to_owned));
        match self.unpacked(diff_id, &blob) {
            Ok((diff_id, size_bytes)) => {
                let diff_pin = diff_pin.and(self.pin([diff_id.clone()]));
                if !self.0.layers.has(&diff_id) {
                    // Another image's removal took it before it was pinned.
                    self.unpacked(Some(&diff_id), &blob)?;
                }
                let media_type = media_type_of(self.0.blobs.open_blob(&blob)?).to_owned();
                let layer = LayerRecord {
                    diff_id,
                    blob,
                    media_type,
                    blob_bytes,
                    size_bytes,
                };
                Ok((layer, [blob_pin, diff_pin]))
            }
            Err(error) => {
                drop(blob_pin);
                self.remove_unnamed(&blob)?;
                Err(error)
            }
        }
    }

    fn unpacked(&self, diff_id: Option<&str>, blob: &str) -> Result<(String, u64), ImageError> {
        match diff_id {
            Some(diff_id) if self.0.layers.has(diff_id) => {
                Ok((diff_id.to_owned(), self.0.layers.size(diff_id)))
            }
            _ => {
                let file = self.0.blobs.open_blob(blob)?;
                self.0.layers.unpack(diff_id, file)
            }
        }
    }

    /// Writes manifest and record of an image whose layers are stored locally.
    pub(super) fn record(
        &self,
        config: &[u8],
        layers: Vec<LayerRecord>,
        parent: Option<String>,
        annotations: &BTreeMap<String, String>,
    ) -> Result<Image, ImageError> {
        let id = digest_of(config);
        let manifest = manifest_of(&id, config.len() as u64, &layers, annotations);
        let _pins = self.pin([id.clone(), digest_of(&manifest)]);
        self.0.blobs.put(config)?;
        let manifest = self.0.blobs.put(&manifest)?;
        let manifest_type = MANIFEST_TYPES[0].to_owned();
        let mut index = self.index();
        let last_tagged = index
            .records
            .get(&id)
            .and_then(|old| old.last_tagged.clone());
        index.put(Record {
            id: id.clone(),
            config: None,
            manifest,
            manifest_type,
            layers,
            parent,
            first_manifest: None,
            last_tagged,
            attestations: Vec::new(),
            documents: Vec::new(),
            restricted: false,
        })?;
        drop(index);
        self.by_id(&id)
    }
}

/// The manifest of an image, with OCI media types throughout: other tools reject one with Docker layer types,
/// which the base layers may have come with.
pub(super) fn manifest_of(
    id: &str,
    config_bytes: u64,
    layers: &[LayerRecord],
    annotations: &BTreeMap<String, String>,
) -> Vec<u8> {
    let layers: Vec<_> = layers
        .iter()
        .map(|layer| json!({"mediaType": oci_layer_type(&layer.media_type), "digest": layer.blob, "size": layer.blob_bytes}))
        .collect();
    let mut manifest = json!({
        "schemaVersion": 2,
        "mediaType": MANIFEST_TYPES[0],
        "config": {"mediaType": CONFIG_TYPE, "digest": id, "size": config_bytes},
        "layers": layers,
    });
    if !annotations.is_empty() {
        manifest["annotations"] = json!(annotations);
    }
    manifest.to_string().into_bytes()
}

fn oci_layer_type(media_type: &str) -> &str {
    match media_type {
        "application/vnd.docker.image.rootfs.diff.tar" => LAYER_TAR,
        "application/vnd.docker.image.rootfs.diff.tar.gzip"
        | "application/vnd.docker.image.rootfs.foreign.diff.tar.gzip" => LAYER_GZIP,
        "application/vnd.docker.image.rootfs.diff.tar.zstd" => LAYER_ZSTD,
        other => other,
    }
}

fn media_type_of(blob: impl Read) -> &'static str {
    match DetectedStream::new(blob).map(|blob| blob.form) {
        Ok(CompressionFormat::Gzip) => LAYER_GZIP,
        Ok(CompressionFormat::Zstd) => LAYER_ZSTD,
        _ => LAYER_TAR,
    }
}
