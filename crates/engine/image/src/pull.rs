//! Pulls images: the manifest, the configuration, then all layers in parallel.

use std::time::Instant;

use futures::{FutureExt, StreamExt as _, TryStreamExt as _, stream};
use oci_spec::image::ImageManifest;
use skep_objects::platform::Platform;
use skep_objects::reference::Reference;
use tracing::{Instrument as _, debug, info_span};

use super::gc_mark::GcState;
use super::index::{LayerRecord, Record};
use super::manifest::{FetchedManifest, ParsedManifest, PlatformSearch, parse};
use super::progress::short;
use super::store::{Images, now};
use super::swarm::Source;
use super::tag::check_tag;
use super::{ImageConfig, ImageError, Progress, RegistryAuth};

#[derive(Debug, Clone, Default)]
pub struct PullOptions {
    /// What it is to run on; this host without one.
    pub platform: Option<Platform>,
    pub auth: RegistryAuth,
    /// Set in a pull for tasks. Any other makes the image the user's.
    pub gc_state: Option<GcState>,
}

#[derive(Debug, Clone)]
pub struct PulledImage {
    /// The image's id.
    pub id: String,
    /// The digest that the reference refers to.
    pub digest: String,
    /// Whether the name led elsewhere, or nowhere, before.
    pub is_new: bool,
}

fn report_status(progress: &Progress, name: &str, is_new: bool) {
    let what = match is_new {
        true => "Downloaded newer image for",
        false => "Image is up to date for",
    };
    progress.status(format!("Status: {what} {name}"));
}

impl Images {
    /// Pulls one image and names it. Progress goes out as Docker's does.
    pub async fn pull(
        &self,
        reference: &Reference,
        options: &PullOptions,
        progress: &Progress,
    ) -> Result<PulledImage, ImageError> {
        let reference = reference.clone().or_latest();
        let pulled = self.pull_one(&reference, options, progress).await?;
        report_status(progress, &reference.familiar(), pulled.is_new);
        // An image that is there for one platform alone is taken, whichever was asked for.
        if let Ok(image) = self.by_id(&pulled.id)
            && let Err(other) =
                image.check_platform(&reference.to_string(), options.platform.as_ref())
        {
            progress.status(format!("WARNING: {other}"));
        }
        Ok(pulled)
    }

    /// Pulls all tags of a repository.
    pub async fn pull_all(
        &self,
        repository: &Reference,
        options: &PullOptions,
        progress: &Progress,
    ) -> Result<(), ImageError> {
        let mut is_new = false;
        for tag in self.0.registry.tags(repository, &options.auth).await? {
            let reference = repository.with_tag(&tag)?;
            is_new |= self.pull_one(&reference, options, progress).await?.is_new;
        }
        report_status(progress, &repository.familiar_name(), is_new);
        Ok(())
    }

    async fn pull_one(
        &self,
        reference: &Reference,
        options: &PullOptions,
        progress: &Progress,
    ) -> Result<PulledImage, ImageError> {
        let span = info_span!("pull", image = %reference);
        let pulled = self.pull_from_first(reference, options, progress);
        pulled.instrument(span).await
    }

    /// Pulls from the first registry or mirror that has everything. Layers from a failed attempt are
    /// kept for the next.
    async fn pull_from_first(
        &self,
        reference: &Reference,
        options: &PullOptions,
        progress: &Progress,
    ) -> Result<PulledImage, ImageError> {
        let begun = Instant::now();
        let pulled = match self.pull_own(reference, options, progress).await? {
            Some(pulled) => pulled,
            None => self.pull_from_route(reference, options, progress).await?,
        };
        let (id, name) = (reference.familiar(), reference.familiar_name());
        self.emit("pull", &id, &name, self.labels_of(&pulled.id));
        self.0.times.pull.since(begun);
        debug!(duration = ?begun.elapsed(), "image pulled");
        Ok(pulled)
    }

    async fn pull_from_route(
        &self,
        reference: &Reference,
        options: &PullOptions,
        progress: &Progress,
    ) -> Result<PulledImage, ImageError> {
        let source = Source::new(self, reference, &options.auth).await;
        loop {
            match self.pull_from(&source, reference, options, progress).await {
                Ok(pulled) => return Ok(pulled),
                Err(error) => source.leave(error).await?,
            }
        }
    }

    async fn pull_from(
        &self,
        source: &Source,
        reference: &Reference,
        options: &PullOptions,
        progress: &Progress,
    ) -> Result<PulledImage, ImageError> {
        let label = match (reference.digest(), reference.tag()) {
            (Some(_), _) => reference.to_string(),
            (None, tag) => tag.unwrap_or("latest").to_owned(),
        };
        let from = format!("Pulling from {}", reference.path());
        let (known, told) = source.digest().await?;
        if let Some(pulled) = self.up_to_date_image(known.as_deref(), reference, options)? {
            progress.about(&label, from);
            if let Some(told) = told {
                progress.status(told);
            }
            progress.status(format!("Digest: {}", pulled.digest));
            return Ok(pulled);
        }
        let begun = Instant::now();
        let top = source.top(known.as_deref()).await?;
        progress.about(&label, from);
        if let Some(told) = told {
            progress.status(told);
        }
        let digest = top.digest.clone();
        let (fetched, manifest, indexes) =
            manifest_for_platform(source, top, options.platform.as_ref()).await?;
        debug!(duration = ?begun.elapsed(), "image found");
        source.know(&fetched.content);
        let id = manifest.config().digest().to_string();
        let needed = manifest
            .layers()
            .iter()
            .map(|layer| layer.digest().to_string());
        let _pins = self.pin(needed.chain([id.clone(), fetched.digest.clone()]));
        let _hold = self.hold_marked(&id, options.gc_state);
        if self.by_id(&id).is_err() {
            self.fetch_image(source, &fetched, &manifest, progress)
                .await?;
        }
        self.keep_documents(&id, &indexes)?;
        let is_new = self.name_pulled(reference, &digest, &id, options.gc_state)?;
        let is_new = is_new.ok_or_else(|| ImageError::NotFound(id.clone()))?;
        progress.status(format!("Digest: {digest}"));
        Ok(PulledImage { id, digest, is_new })
    }

    /// Returns the local image if it is up to date. Then nothing is fetched that would count against a
    /// pull limit.
    fn up_to_date_image(
        &self,
        digest: Option<&str>,
        reference: &Reference,
        options: &PullOptions,
    ) -> Result<Option<PulledImage>, ImageError> {
        let Some(digest) = digest.filter(|_| reference.digest().is_none()) else {
            return Ok(None);
        };
        let Ok(image) = self.resolve(&reference.with_digest(digest)?.to_string()) else {
            return Ok(None);
        };
        let own = image.config.platform();
        let is_wanted = match &options.platform {
            Some(wanted) => *wanted == own,
            None => Platform::host().architecture == own.architecture,
        };
        if !is_wanted {
            return Ok(None);
        }
        let id = image.id().to_owned();
        let is_new = self.name_pulled(reference, digest, &id, options.gc_state)?;
        let digest = digest.to_owned();
        Ok(is_new.map(|is_new| PulledImage { id, digest, is_new }))
    }

    /// Gives the image its tag and digest; tells whether that changed anything, or nothing when the
    /// image is gone.
    pub(super) fn name_pulled(
        &self,
        reference: &Reference,
        digest: &str,
        id: &str,
        gc_state: Option<GcState>,
    ) -> Result<Option<bool>, ImageError> {
        check_tag(reference)?;
        let mut index = self.index();
        let Some(record) = index.records.get(id).cloned() else {
            return Ok(None);
        };
        let by_digest = reference.with_digest(digest)?.to_string();
        let by_tag = reference.digest().is_none().then(|| reference.to_string());
        let is_new = match &by_tag {
            Some(tag) => index.names.tags.get(tag).is_none_or(|old| old != id),
            None => !index.names.digests.contains_key(&by_digest),
        };
        if is_new {
            index.put(Record {
                last_tagged: Some(now()),
                ..record
            })?;
        }
        index.rename(|names| {
            if gc_state.is_none() {
                names.gc_marks.remove(id);
            }
            names.digests.insert(by_digest, id.to_owned());
            if let Some(tag) = by_tag {
                names.set_tag(tag, id, false);
            }
        })?;
        Ok(Some(is_new))
    }

    async fn fetch_image(
        &self,
        source: &Source,
        fetched: &FetchedManifest,
        manifest: &ImageManifest,
        progress: &Progress,
    ) -> Result<(), ImageError> {
        let id = manifest.config().digest().to_string();
        let config_blob = source.config(&id).await?;
        let config = ImageConfig::decode(&config_blob)?;
        let diff_ids = &config.rootfs.diff_ids;
        if diff_ids.len() != manifest.layers().len() {
            let why = format!(
                "it has {} layers, its config {}",
                manifest.layers().len(),
                diff_ids.len()
            );
            return Err(ImageError::invalid("manifest", why));
        }
        let _pins = self.pin(diff_ids.iter().cloned());
        for layer in manifest.layers() {
            progress.step(&short(layer.digest().as_ref()), "Pulling fs layer");
        }
        // Boxed, since a closure over references would keep the whole pull from being `Send`.
        let mut fetches = Vec::new();
        for (layer, diff_id) in manifest.layers().iter().zip(diff_ids) {
            fetches.push(self.fetch_layer(source, layer, diff_id, progress).boxed());
        }
        let layers: Vec<LayerRecord> = stream::iter(fetches)
            .buffered(manifest.layers().len().max(1))
            .try_collect()
            .await?;
        let record = Record {
            id,
            config: None,
            manifest: fetched.digest.clone(),
            manifest_type: fetched.media_type.clone(),
            layers,
            parent: None,
            first_manifest: None,
            last_tagged: None,
            attestations: Vec::new(),
            documents: Vec::new(),
            restricted: source.is_restricted().await,
        };
        let begun = Instant::now();
        // It is recorded even if the pull is given up meanwhile.
        let layers = record.layers.iter();
        let parts = layers.flat_map(|layer| [&layer.blob, &layer.diff_id]);
        let pins = self.pin(parts.chain([&record.id, &record.manifest]).cloned());
        let manifest = fetched.content.clone();
        self.on_disk(move |images| {
            let _pins = pins;
            images.0.layers.correct_implicit_dirs(&record.layers)?;
            images.0.blobs.put(&config_blob)?;
            images.0.blobs.put(&manifest)?;
            images.index().put(record)
        })
        .await?;
        debug!(duration = ?begun.elapsed(), "image recorded");
        Ok(())
    }
}

/// Follows indexes to the manifest of one image. Also returns the indexes that it read, the outermost last.
async fn manifest_for_platform(
    source: &Source,
    mut fetched: FetchedManifest,
    platform: Option<&Platform>,
) -> Result<(FetchedManifest, ImageManifest, Vec<Vec<u8>>), ImageError> {
    let mut search = PlatformSearch::new(platform);
    let mut indexes = Vec::new();
    loop {
        let digest = match parse(&fetched)? {
            ParsedManifest::Manifest(manifest) => return Ok((fetched, *manifest, indexes)),
            ParsedManifest::Index(index) => search.next_digest(&index)?,
        };
        indexes.insert(0, fetched.content);
        fetched = source.manifest(&digest).await?;
    }
}
