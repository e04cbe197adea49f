//! Exports the cache of a build: `--cache-to`.

use std::sync::Arc;

use serde_json::json;
use skep_image::{BuiltImage, BuiltLayer, Progress};
use skep_objects::platform::Platform;

use super::{Attributes, Exporter, Target};
use crate::BuildError;
use crate::cache::Snapshot;
use crate::exec::{TreeLayer, blocking};
use crate::remote_cache::{CONFIG_FIELD, CacheFolder, CachedLayer, RemoteCache};
use crate::request::CacheLocation;

impl Exporter<'_> {
    /// Writes a cache outside of this host.
    pub async fn export_cache(
        &self,
        location: &CacheLocation,
        remote: &RemoteCache,
    ) -> Result<Attributes, BuildError> {
        let report = {
            let title = match remote {
                RemoteCache::Registry(_) => "exporting cache to registry",
                RemoteCache::Folder(_) => "exporting cache to client directory",
            };
            self.build.reporter.internal("cache export", title)
        };
        let has_all_steps = location
            .attributes
            .get("mode")
            .is_some_and(|mode| mode == "max");
        let snapshots = match has_all_steps {
            true => self.build.snapshots.lock().clone(),
            false => self.targets.iter().flat_map(snapshots_of).collect(),
        };
        let written = async {
            let images = self.build.engine.images().clone();
            let image = blocking(move || Ok(images.keep_built(cache_image(&snapshots)?)?)).await?;
            let written = self.send_cache(remote, image.id()).await;
            image.discard()?;
            let (digest, attributes) = written?;
            report.part(&format!("writing manifest {digest}"));
            Ok::<_, BuildError>(attributes)
        };
        let written = written.await;
        let written = report.finish(written);
        let ignores = location.attributes.get("ignore-error");
        match written {
            // The step has reported it.
            Err(_) if ignores.is_some_and(|on| on == "true") => Ok(Attributes::new()),
            written => written,
        }
    }

    /// Sends the image that is a cache; returns its digest, and the attributes for the client.
    async fn send_cache(
        &self,
        remote: &RemoteCache,
        id: &str,
    ) -> Result<(String, Attributes), BuildError> {
        let images = self.build.engine.images();
        match remote {
            RemoteCache::Registry(reference) => {
                let auth = self.build.client.credentials(reference.domain()).await;
                let auth = auth.map_err(BuildError::client("failed to fetch credentials"))?;
                let progress = Progress::none();
                let digest = images.push_as(reference, id, &auth, &progress).await?;
                Ok((digest, Attributes::new()))
            }
            RemoteCache::Folder(store) => {
                let folder = CacheFolder {
                    client: self.build.client.clone(),
                    store: store.clone(),
                };
                let manifest = folder.write(images, id).await?;
                let descriptor = json!({
                    "mediaType": manifest.media_type,
                    "digest": manifest.digest,
                    "size": manifest.bytes,
                });
                let attribute = ("cache.manifest".to_owned(), descriptor.to_string());
                Ok((manifest.digest, Attributes::from([attribute])))
            }
        }
    }
}

fn snapshots_of(target: &Target) -> Vec<Arc<Snapshot>> {
    let layers = target.tree.layers.iter();
    let snapshots = layers.filter_map(|layer| match layer {
        TreeLayer::Snapshot(snapshot) => Some(snapshot.clone()),
        TreeLayer::Image(..) | TreeLayer::Folder(_) => None,
    });
    snapshots.collect()
}

/// An image of nothing but layers. Blocks.
fn cache_image(snapshots: &[Arc<Snapshot>]) -> Result<BuiltImage, BuildError> {
    let (mut layers, mut steps) = (Vec::new(), Vec::new());
    for snapshot in snapshots {
        layers.push(BuiltLayer {
            record: snapshot.measure()?.record(),
            dir: Some(snapshot.diff()),
        });
        steps.push(CachedLayer::of(snapshot));
    }
    let diff_ids: Vec<&String> = layers.iter().map(|layer| &layer.record.diff_id).collect();
    let host = Platform::host();
    let config = json!({
        "os": host.os,
        "architecture": host.architecture,
        "config": {},
        "rootfs": {"type": "layers", "diff_ids": diff_ids},
        CONFIG_FIELD: steps,
    });
    Ok(BuiltImage {
        config: config.to_string().into_bytes(),
        layers,
        ..BuiltImage::default()
    })
}
