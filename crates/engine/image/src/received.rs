//! Images that a client sends to this engine by the distribution API: first the blobs that are missing, then the
//! manifest, which makes an image of them.

use oci_spec::image::{ImageIndex, ImageManifest};
use skep_objects::reference::Reference;

use super::blobs::digest_of;
use super::index::{LayerRecord, Record};
use super::manifest::{FetchedManifest, ParsedManifest, choose, parse};
use super::pins::ImageHold;
use super::served::leads_to;
use super::store::Images;
use super::{ImageConfig, ImageError, Progress};

impl Images {
    /// Takes in a manifest or an index whose blobs are here, and gives the image that it leads to its name. Gives the
    /// digest.
    ///
    /// # Errors
    /// [`ImageError::NotFound`] names the first blob or manifest that is missing.
    pub async fn receive(
        &self,
        reference: &Reference,
        media_type: &str,
        content: Vec<u8>,
    ) -> Result<String, ImageError> {
        let document = FetchedManifest {
            digest: digest_of(&content),
            media_type: media_type.to_owned(),
            content,
        };
        let digest = document.digest.clone();
        let image = match parse(&document)? {
            ParsedManifest::Manifest(manifest) => self.receive_image(&document, &manifest).await?,
            ParsedManifest::Index(index) => self.receive_index(&document, &index)?,
        };
        let id = image.id().to_owned();
        if self.name_pulled(reference, &digest, &id, None)?.is_none() {
            return Err(ImageError::NotFound(id));
        }
        // It is from another engine, not from a registry.
        self.index().rename(|names| {
            if let Some(info) = names.tag_infos.get_mut(&reference.to_string()) {
                info.is_built = true;
            }
        })?;
        let record = self.record_of(&id)?;
        let is_named = |blob: &String| {
            blob == record.config() || record.layers.iter().any(|layer| layer.blob == *blob)
        };
        self.index()
            .change_repository(&reference.canonical_name(), |repository| {
                repository.loose_blobs.retain(|blob, _| !is_named(blob));
            })?;
        self.emit("load", &id, &reference.familiar(), self.labels_of(&id));
        Ok(digest)
    }

    pub(super) async fn receive_image(
        &self,
        document: &FetchedManifest,
        manifest: &ImageManifest,
    ) -> Result<ImageHold, ImageError> {
        let id = manifest.config().digest().to_string();
        let hold = self.hold_ahead(&id);
        let turn = self.lock_of(&id);
        let _turn = turn.lock().await;
        let named = manifest.layers().iter().map(|it| it.digest().to_string());
        let _pins = self.pin(named.chain([id.clone(), document.digest.clone()]));
        if self.by_id(&id).is_ok() {
            return Ok(hold);
        }
        let mut named = manifest.layers().iter().map(|it| it.digest().to_string());
        let missing = named.find(|blob| !self.0.blobs.has(blob));
        if let Some(missing) = missing.or_else(|| (!self.0.blobs.has(&id)).then(|| id.clone())) {
            return Err(ImageError::NotFound(missing));
        }
        let config = ImageConfig::decode(&self.0.blobs.document(&id)?)?;
        let diff_ids = &config.rootfs.diff_ids;
        if diff_ids.len() != manifest.layers().len() {
            let why = "its number of layers does not match its config";
            return Err(ImageError::invalid("manifest", why));
        }
        let _diffs = self.pin(diff_ids.iter().cloned());
        let mut layers = Vec::new();
        for (layer, diff_id) in manifest.layers().iter().zip(diff_ids) {
            let blob = layer.digest().to_string();
            self.unpack(&blob, diff_id, "", &Progress::none()).await?;
            layers.push(LayerRecord {
                size_bytes: self.0.layers.size(diff_id),
                diff_id: diff_id.clone(),
                media_type: layer.media_type().to_string(),
                blob_bytes: self.0.blobs.size(&blob)?,
                blob,
            });
        }
        let stack = layers.clone();
        self.on_disk(move |images| images.0.layers.correct_implicit_dirs(&stack))
            .await?;
        self.0.blobs.put(&document.content)?;
        self.index().put(Record {
            id: id.clone(),
            config: None,
            manifest: document.digest.clone(),
            manifest_type: document.media_type.clone(),
            layers,
            parent: None,
            first_manifest: None,
            last_tagged: None,
            attestations: Vec::new(),
            documents: Vec::new(),
            restricted: false,
        })?;
        Ok(hold)
    }

    /// The image that fits this host best among those of an index that are here.
    fn receive_index(
        &self,
        document: &FetchedManifest,
        index: &ImageIndex,
    ) -> Result<ImageHold, ImageError> {
        let image_of = |manifest: &str| {
            let index = self.index();
            let mut records = index.records.values();
            // A nested index was received before, and is among the documents of its image.
            let record = records.find(|record| leads_to(record, manifest))?;
            Some(record.id.clone())
        };
        let best = choose(index, None)?;
        let mut others = index.manifests().iter();
        let others = others.find_map(|other| image_of(other.digest().as_ref()));
        let id = image_of(&best).or(others);
        let id = id.ok_or(ImageError::NotFound(best))?;
        let hold = self.hold(&id)?;
        self.keep_documents(&id, &[&document.content])?;
        Ok(hold)
    }
}
