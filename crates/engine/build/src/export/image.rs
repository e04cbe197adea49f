//! Images into the store of this host, and from there to registries.

use base64::Engine as _;
use futures::future::try_join_all;
use serde_json::json;
use skep_image::{
    BuiltImage, BuiltLayer, Image, ImageHold, ImagePart, Images, LayerHold, PinnedImage, Progress,
    RegistryAuth,
};
use skep_objects::reference::Reference;

use super::config::config;
use super::{Attributes, Exporter, Output, Target};
use crate::BuildError;
use crate::attestations::is_same_origin;
use crate::exec::{TreeLayer, blocking};
use crate::report::StepReport;

impl Exporter<'_> {
    pub(super) async fn store(&self, options: &Output) -> Result<Attributes, BuildError> {
        let report = self
            .build
            .reporter
            .internal("image export", "exporting to image");
        let stored = self.store_all(options, &report).await;
        report.finish(stored)
    }

    async fn store_all(
        &self,
        options: &Output,
        report: &StepReport,
    ) -> Result<Attributes, BuildError> {
        let [target] = &self.targets[..] else {
            return self.push_all(options, report).await;
        };
        let (pinned, _hold) = self.image(target, options, report).await?;
        let image = &pinned.image;
        report.part(&format!("writing image {}", image.id()));
        let images = self.build.engine.images();
        for name in &options.names {
            let is_named = images.resolve(&name.to_string());
            if !is_named.is_ok_and(|named| named.id() == image.id()) {
                images.tag_built(image.id(), name)?;
            }
            report.part(&format!("naming to {name}"));
        }
        if options.names.is_empty() {
            // The user knows it by its id.
            images.unmark(image.id())?;
        }
        images.tell_created(image.id());
        images.tell_others().await;
        let mut pushed = None;
        if options.is_pushed {
            for name in &options.names {
                let auth = self.credentials(name).await?;
                let quiet = Progress::none();
                pushed = Some(images.push_pinned(name, &pinned, &auth, &quiet).await?);
                report.part(&format!("pushing {name}"));
            }
        }
        let mut attributes = attributes_of(image, &images.manifest_part(image)?, &options.names);
        match pushed {
            Some(pushed) => attributes.extend(descriptor_of(&pushed)),
            // Clients hand it to `docker run`: here an image goes by the digest of its configuration.
            None => {
                let id = image.id().to_owned();
                attributes.insert("containerimage.digest".to_owned(), id);
            }
        }
        Ok(attributes)
    }

    /// Several platforms: this host's store has no name for that, a registry does.
    async fn push_all(
        &self,
        options: &Output,
        report: &StepReport,
    ) -> Result<Attributes, BuildError> {
        let (pinned, holds) = self.all_images(options, report).await?;
        let images = self.build.engine.images();
        let mut attributes = Attributes::new();
        for name in &options.names {
            let auth = self.credentials(name).await?;
            let pushed = images
                .push_index(name, &pinned, &auth, &Progress::none())
                .await?;
            report.part(&format!("pushing {name}"));
            attributes.extend(descriptor_of(&pushed));
        }
        let names: Vec<String> = options.names.iter().map(Reference::to_string).collect();
        attributes.insert("image.name".to_owned(), names.join(","));
        drop(pinned);
        holds.into_iter().try_for_each(ImageHold::discard)?;
        Ok(attributes)
    }

    /// An image for each platform, without names.
    pub(super) async fn all_images(
        &self,
        options: &Output,
        report: &StepReport,
    ) -> Result<(Vec<PinnedImage>, Vec<ImageHold>), BuildError> {
        let mut all = Vec::new();
        for target in &self.targets {
            all.push(self.image(target, options, report).await?);
        }
        Ok(all.into_iter().unzip())
    }

    async fn credentials(&self, name: &Reference) -> Result<RegistryAuth, BuildError> {
        let auth = self.build.client.credentials(name.domain()).await;
        auth.map_err(BuildError::client("failed to fetch credentials"))
    }

    /// The image, without a name.
    pub(super) async fn image(
        &self,
        target: &Target,
        options: &Output,
        report: &StepReport,
    ) -> Result<(PinnedImage, ImageHold), BuildError> {
        let epoch = self.build.options.epoch;
        let newest = epoch.filter(|_| options.rewrites_timestamps);
        let images = self.build.engine.images().clone();
        let layers = target.tree.layers.iter().cloned();
        let layers = layers.map(|layer| {
            let images = images.clone();
            blocking(move || built_layer(&images, &layer, newest))
        });
        let (layers, holds): (Vec<_>, Vec<_>) = try_join_all(layers).await?.into_iter().unzip();
        report.part("exporting layers");
        let diff_ids = layers.iter().map(|layer| layer.record.diff_id.clone());
        let built = BuiltImage {
            config: config(target, diff_ids.collect(), epoch, self.has_inline_cache)?,
            layers,
            annotations: options.annotations(&target.image.platform),
        };
        let statements = self.statements(target, options).await?;
        let lock = images.lock_built(&built).await;
        let image = blocking(move || {
            let _lock = lock;
            let _hold = images.mark_built(&built);
            let image = images.keep_built(built)?;
            if let Some(statements) = statements {
                // An image from the cache keeps the statements of the build that made it, and so its digest.
                let old = images.attestations(image.id()).unwrap_or_default();
                if !is_same_origin(&old, &statements) {
                    images.attest(image.id(), &statements)?;
                }
            }
            Ok((images.pinned(image.id())?, image))
        });
        let image = image.await;
        drop(holds);
        image
    }
}

/// A layer as an image has it. Blocks: the first time all of it is read.
fn built_layer(
    images: &Images,
    layer: &TreeLayer,
    newest: Option<i64>,
) -> Result<(BuiltLayer, Option<LayerHold>), BuildError> {
    match (layer, newest) {
        (TreeLayer::Image(record, dir), _) => {
            // The store may not know the layers of a base that is another build's result.
            let (record, dir) = (record.clone(), Some(dir.clone()));
            Ok((BuiltLayer { record, dir }, None))
        }
        (TreeLayer::Snapshot(snapshot), None) => {
            let (record, dir) = (snapshot.measure()?.record(), Some(snapshot.diff()));
            Ok((BuiltLayer { record, dir }, None))
        }
        (TreeLayer::Snapshot(snapshot), Some(newest)) => {
            let (record, hold) = images.keep_rewritten(&snapshot.diff(), newest)?;
            Ok((BuiltLayer { record, dir: None }, Some(hold)))
        }
        (TreeLayer::Folder(_), _) => Err(BuildError::invalid("a folder is not a layer")),
    }
}

/// What the client learns of an image, by BuildKit's names. `top` is the document that leads to it.
pub(super) fn attributes_of(image: &Image, top: &ImagePart, names: &[Reference]) -> Attributes {
    let mut attributes = descriptor_of(top);
    let names: Vec<String> = names.iter().map(Reference::to_string).collect();
    let id = image.id().to_owned();
    attributes.insert("containerimage.config.digest".to_owned(), id);
    if !names.is_empty() {
        attributes.insert("image.name".to_owned(), names.join(","));
    }
    attributes
}

fn descriptor_of(top: &ImagePart) -> Attributes {
    let descriptor = json!({
        "mediaType": top.media_type,
        "digest": top.digest,
        "size": top.bytes,
    });
    let descriptor = base64::engine::general_purpose::STANDARD.encode(descriptor.to_string());
    let pairs = [
        ("containerimage.digest", top.digest.clone()),
        ("containerimage.descriptor", descriptor),
    ];
    pairs.map(|(key, value)| (key.to_owned(), value)).into()
}
