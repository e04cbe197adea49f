//! `docker load`: archives of images, in Docker's layout or OCI's.

use std::collections::BTreeMap;
use std::io::Read;

use serde::Deserialize;
use skep_objects::platform::Platform;
use skep_objects::reference::Reference;

use super::blobs::{digest_of, verify};
use super::manifest::{PlatformSearch, index_from, manifest_from};
use super::pins::ImageHold;
use super::progress::short;
use super::staged_archive::StagedArchive;
use super::store::Images;
use super::tag::set_tag;
use super::{ImageConfig, ImageError, Progress};

const REF_NAME: &str = "org.opencontainers.image.ref.name";
const CONTAINERD_NAME: &str = "io.containerd.image.name";

/// One image of a Docker archive.
#[derive(Debug, Deserialize)]
struct ArchiveImage {
    #[serde(rename = "Config")]
    config: String,
    #[serde(rename = "RepoTags", default)]
    tags: Option<Vec<String>>,
    /// Null of an image without any.
    #[serde(rename = "Layers", default)]
    layers: Option<Vec<String>>,
}

impl Images {
    /// Loads every image of an archive, or those for some platforms. Blocks on the stream. Tells how far layers
    /// are, and what was loaded.
    pub fn load<'p>(
        &self,
        stream: impl Read,
        platforms: impl IntoIterator<Item = &'p Platform>,
        layers: &Progress,
        progress: &Progress,
    ) -> Result<Vec<String>, ImageError> {
        let mut platforms: Vec<&Platform> = platforms.into_iter().collect();
        // Of an index, the first one gets the name.
        platforms.sort_by_key(|it| crate::host_platform().distance_to(it).is_none());
        let staged = StagedArchive::read(stream, self.0.blobs.staging()?)?;
        let mut loaded = Vec::new();
        if let Some(manifest) = staged.document("manifest.json")? {
            let entries: Vec<ArchiveImage> = serde_json::from_slice(&manifest)
                .map_err(|error| ImageError::invalid("manifest.json", error))?;
            for entry in entries {
                let Some(image) = self.load_docker(&staged, &entry, &platforms, layers)? else {
                    continue;
                };
                let tags = entry.tags.unwrap_or_default();
                self.announce(image.id(), &tags, progress, &mut loaded)?;
            }
        } else if let Some(index) = staged.document("index.json")? {
            let index =
                index_from(&index).map_err(|error| ImageError::invalid("index.json", error))?;
            for entry in index.manifests() {
                let annotations = entry.annotations().clone().unwrap_or_default();
                let name = annotations
                    .get(CONTAINERD_NAME)
                    .or(annotations.get(REF_NAME))
                    .cloned();
                let digest = entry.digest().as_ref();
                let image = self.load_oci(&staged, digest, platforms.first().copied(), layers)?;
                self.announce(image.id(), name.as_slice(), progress, &mut loaded)?;
                for platform in platforms.iter().skip(1) {
                    let other = self.load_oci(&staged, digest, Some(platform), layers)?;
                    if other.id() != image.id() {
                        self.announce(other.id(), &[], progress, &mut loaded)?;
                    }
                }
            }
        } else {
            return Err(ImageError::invalid(
                "archive",
                "does not contain a manifest.json, nor an index.json",
            ));
        }
        if loaded.is_empty() && !platforms.is_empty() {
            return Err(ImageError::invalid(
                "archive",
                "it has no image for the requested platforms",
            ));
        }
        Ok(loaded)
    }

    fn announce(
        &self,
        id: &str,
        tags: &[String],
        progress: &Progress,
        loaded: &mut Vec<String>,
    ) -> Result<(), ImageError> {
        let mut named = false;
        for tag in tags {
            // An OCI layout may name an image by a bare tag, which names no repository.
            let Ok(reference) = Reference::parse(tag) else {
                continue;
            };
            if reference.tag().is_none() && !tag.contains('/') && !tag.contains(':') {
                continue;
            }
            let reference = reference.or_latest();
            let mut index = self.index();
            let before = index.names.get(&reference).map(str::to_owned);
            set_tag(&mut index, &reference, id, true)?;
            drop(index);
            if let Some(before) = before.filter(|before| before != id) {
                let name = reference.familiar();
                progress.stream(format!(
                    "The image {name} already exists, renaming the old one with ID {before} to empty string\n"
                ));
            }
            progress.stream(format!("Loaded image: {}\n", reference.familiar()));
            self.emit("load", id, &reference.familiar(), self.labels_of(id));
            named = true;
        }
        if !named {
            self.unmark(id)?;
            progress.stream(format!("Loaded image ID: {id}\n"));
            self.emit("load", id, id, self.labels_of(id));
        }
        loaded.push(id.to_owned());
        Ok(())
    }

    /// Skips an image for another platform.
    fn load_docker(
        &self,
        staged: &StagedArchive,
        entry: &ArchiveImage,
        platforms: &[&Platform],
        progress: &Progress,
    ) -> Result<Option<ImageHold>, ImageError> {
        let config = staged.need(&entry.config)?;
        let decoded = ImageConfig::decode(&config)?;
        let own = decoded.platform();
        if !platforms.is_empty() && platforms.iter().all(|it| it.distance_to(&own).is_none()) {
            return Ok(None);
        }
        let layers = entry.layers.as_deref().unwrap_or_default();
        self.load_layers(staged, (&config, &decoded), layers, progress)
            .map(Some)
    }

    fn load_oci(
        &self,
        staged: &StagedArchive,
        digest: &str,
        platform: Option<&Platform>,
        progress: &Progress,
    ) -> Result<ImageHold, ImageError> {
        let mut document = staged.need(&blob_name(digest))?;
        verify("manifest", digest, &digest_of(&document))?;
        let mut search = PlatformSearch::new(platform);
        while let Ok(index) = index_from(&document) {
            let digest = search.next_digest(&index)?;
            document = staged.need(&blob_name(&digest))?;
            verify("manifest", &digest, &digest_of(&document))?;
        }
        let manifest =
            manifest_from(&document).map_err(|error| ImageError::invalid("manifest", error))?;
        let id = manifest.config().digest().to_string();
        let config = staged.need(&blob_name(&id))?;
        verify("image config", &id, &digest_of(&config))?;
        let decoded = ImageConfig::decode(&config)?;
        let layers: Vec<_> = manifest
            .layers()
            .iter()
            .map(|layer| blob_name(layer.digest().as_ref()))
            .collect();
        self.load_layers(staged, (&config, &decoded), &layers, progress)
    }

    pub(super) fn load_layers(
        &self,
        staged: &StagedArchive,
        (config, decoded): (&[u8], &ImageConfig),
        files: &[String],
        progress: &Progress,
    ) -> Result<ImageHold, ImageError> {
        let hold = self.hold_ahead(&digest_of(config));
        if self.by_id(hold.id()).is_ok() {
            return Ok(hold);
        }
        let diff_ids = &decoded.rootfs.diff_ids;
        if files.len() != diff_ids.len() {
            let why = format!(
                "an image has {} layers, its config {}",
                files.len(),
                diff_ids.len()
            );
            return Err(ImageError::invalid("archive", why));
        }
        let _pins = self.pin(diff_ids.iter().cloned());
        let mut layers = Vec::new();
        let mut pins = Vec::new();
        for (file, diff_id) in files.iter().zip(diff_ids) {
            let file = staged.open(file)?;
            let bytes = file.metadata().map_or(0, |meta| meta.len());
            let reader = progress.reader(file, &short(diff_id), "Loading layer", bytes);
            let (layer, pin) = self.keep_layer(Some(diff_id), reader)?;
            pins.push(pin);
            layers.push(layer);
        }
        self.0.layers.correct_implicit_dirs(&layers)?;
        self.record(config, layers, None, &BTreeMap::new())?;
        Ok(hold)
    }
}

fn blob_name(digest: &str) -> String {
    format!("blobs/{}", digest.replacen(':', "/", 1))
}
