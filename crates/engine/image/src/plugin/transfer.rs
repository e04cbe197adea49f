//! Pulls and pushes plugins.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::atomic::Ordering;

use oci_spec::image::{Descriptor, ImageManifest};
use serde_json::json;
use skep_objects::reference::{Reference, is_digest};
use tracing::{Instrument as _, info_span};

use super::{PLUGIN_ROOT, PluginBlobs, PluginImage, sync};
use crate::archive::apply_over;
use crate::compression::decompressed;
use crate::layers::refused;
use crate::manifest::{
    FetchedManifest, INDEX_TYPES, MANIFEST_TYPES, PLUGIN_CONFIG_TYPE, manifest_from,
};
use crate::progress::short;
use crate::registry::{FileContent, FileUpload, RegistryRoute, fetch_from};
use crate::swarm::Source;
use crate::{ImageError, Images, Progress, RegistryAuth};

impl Images {
    /// The configuration that a plugin has in its registry.
    pub async fn plugin_config(
        &self,
        reference: &Reference,
        auth: &RegistryAuth,
    ) -> Result<Vec<u8>, ImageError> {
        let (source, _, manifest) = self.plugin_manifest(reference, auth).await?;
        source.config(manifest.config().digest().as_ref()).await
    }

    /// The digest of the manifest that a plugin has in its registry.
    pub async fn plugin_digest(
        &self,
        reference: &Reference,
        auth: &RegistryAuth,
    ) -> Result<String, ImageError> {
        let (_, fetched, _) = self.plugin_manifest(reference, auth).await?;
        Ok(fetched.digest)
    }

    /// Brings a plugin's image into `folder`, which has none yet.
    pub async fn pull_plugin(
        &self,
        reference: &Reference,
        auth: &RegistryAuth,
        folder: &Path,
        progress: &Progress,
    ) -> Result<PluginImage, ImageError> {
        let pull = self.pull_plugin_to(reference, auth, folder, progress);
        pull.instrument(info_span!("pull", image = %reference))
            .await
    }

    async fn pull_plugin_to(
        &self,
        reference: &Reference,
        auth: &RegistryAuth,
        folder: &Path,
        progress: &Progress,
    ) -> Result<PluginImage, ImageError> {
        let (source, fetched, manifest) = self.plugin_manifest(reference, auth).await?;
        let from = format!("Pulling from {}", reference.familiar_name());
        progress.about(reference.tag().unwrap_or("latest"), from);
        progress.status(format!("Digest: {}", fetched.digest));
        let blobs = PluginBlobs::create(folder)?;
        let config = manifest.config().digest().to_string();
        let config = source.config(&config).await?;
        let layers = manifest.layers().iter();
        let pins = self.pin(layers.map(|layer| layer.digest().to_string()));
        for layer in manifest.layers() {
            self.fetch_plugin_layer(&source, layer, &blobs, progress)
                .await?;
        }
        // No image names them, and the plugin has its own by now.
        self.0.owes_sweep.store(true, Ordering::Relaxed);
        drop(pins);
        blobs.put(&config)?;
        let digest = blobs.put(&fetched.content)?;
        let (folder, progress) = (folder.to_owned(), progress.clone());
        let unpack = move || unpack(&folder, &blobs, &manifest, &progress);
        skep_async::spawn_blocking(unpack)
            .await
            .map_err(|_| ImageError::Interrupted)??;
        Ok(PluginImage {
            manifest: digest,
            config,
        })
    }

    async fn plugin_manifest(
        &self,
        reference: &Reference,
        auth: &RegistryAuth,
    ) -> Result<(Source, FetchedManifest, ImageManifest), ImageError> {
        let reference = reference.clone().or_latest();
        let route = RegistryRoute::to_pull(self.0.registry.config(), &reference, auth).await;
        let (session, fetched) = fetch_from(route.of_plugin()).await?;
        let other = || {
            let why = format!("did not find plugin config for specified reference {reference}");
            ImageError::OtherKind(why)
        };
        if INDEX_TYPES.contains(&fetched.media_type.as_str()) {
            return Err(other());
        }
        let manifest = manifest_from(&fetched.content);
        let manifest = manifest.map_err(|error| ImageError::invalid("manifest", error))?;
        match manifest.config().media_type().as_ref() == PLUGIN_CONFIG_TYPE {
            true => {
                let source = Source::of_plugin(self, session, &reference, auth).await;
                Ok((source, fetched, manifest))
            }
            false => Err(other()),
        }
    }

    /// Downloads a layer to the store of images, where the next try resumes an interrupted one, and gives it to
    /// the plugin.
    async fn fetch_plugin_layer(
        &self,
        source: &Source,
        layer: &Descriptor,
        blobs: &PluginBlobs,
        progress: &Progress,
    ) -> Result<(), ImageError> {
        let digest = layer.digest().to_string();
        if !is_digest(&digest) {
            let why = format!("layer digest {digest:?} is not sha256");
            return Err(ImageError::invalid("manifest", why));
        }
        let name = short(&digest);
        let lock = self.lock_of(&digest);
        let _turn = lock.lock().await;
        if !self.0.blobs.has(&digest) {
            let turns = self.0.registry.downloads();
            let _turn = turns.acquire().await.map_err(|_| ImageError::Interrupted)?;
            self.download(source, layer, &name, progress).await?;
        }
        progress.step(&name, "Download complete");
        let (from, to) = (self.0.blobs.path(&digest), blobs.path(&digest));
        match fs::hard_link(&from, &to) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            linked => linked.map_err(ImageError::io("link", to)),
        }
    }

    /// Sends the image in a plugin's folder to a registry.
    pub async fn push_plugin(
        &self,
        reference: &Reference,
        auth: &RegistryAuth,
        (folder, manifest): (&Path, &str),
        progress: &Progress,
    ) -> Result<(), ImageError> {
        let reference = reference.clone().or_latest();
        let name = reference.familiar_name();
        progress.status(format!("The push refers to repository [{name}]"));
        let blobs = PluginBlobs::create(folder)?;
        let (parsed, content) = blobs.manifest(manifest)?;
        let route = RegistryRoute::to_push(self.0.registry.config(), &reference, auth).await;
        let session = route.of_plugin().next().await?;
        for blob in parsed.layers().iter().chain([parsed.config()]) {
            let digest = blob.digest().to_string();
            let file = FileUpload {
                content: FileContent::Whole {
                    path: blobs.path(&digest),
                    bytes: blob.size(),
                },
                name: short(&digest),
                progress: progress.clone(),
            };
            self.push_file(&session, &digest, &file, &[]).await?;
        }
        let kind = parsed.media_type().as_ref().map(ToString::to_string);
        let kind = kind.unwrap_or_else(|| MANIFEST_TYPES[0].to_owned());
        let size = content.len();
        let mut retries = self.0.registry.retry_budget();
        while let Err(error) = session.put_manifest(&kind, content.clone()).await {
            tokio::time::sleep(retries.delay_after(error)?).await;
        }
        let tag = reference.tag().unwrap_or("latest");
        progress.status(format!("{tag}: digest: {manifest} size: {size}"));
        progress.aux(json!({"Tag": tag, "Digest": manifest, "Size": size}));
        Ok(())
    }
}

/// Unpacks all layers into one directory.
fn unpack(
    folder: &Path,
    blobs: &PluginBlobs,
    manifest: &ImageManifest,
    progress: &Progress,
) -> Result<(), ImageError> {
    let root = folder.join(PLUGIN_ROOT);
    fs::create_dir_all(&root).map_err(ImageError::io("create", &root))?;
    for layer in manifest.layers() {
        let (name, path) = (
            short(layer.digest().as_ref()),
            blobs.path(layer.digest().as_ref()),
        );
        let blob = fs::File::open(&path).map_err(ImageError::io("open", path))?;
        let blob = progress.reader(blob, &name, "Extracting", layer.size());
        let stream = decompressed(blob).map_err(|source| ImageError::Stream {
            what: "read layer",
            source,
        })?;
        apply_over(&root, stream).map_err(refused)?;
        progress.step(&name, "Complete");
    }
    sync(folder)
}
