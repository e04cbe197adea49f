//! Base images: from here, or from their registry.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use skep_engine::Engine;
use skep_image::{Image, ImageError, Progress, ProgressMessage, PullOptions};
use skep_objects::platform::Platform;
use skep_objects::reference::Reference;
use tokio::sync::mpsc;

use crate::BuildError;
use crate::client::BuildClient;
use crate::exec::HeldImage;
use crate::output::Inputs;
use crate::plan::{BaseImage, INPUT, ImageRequest};
use crate::report::{Reporter, StepReport};

pub(crate) struct ImageFinder<'a> {
    pub engine: &'a Engine,
    pub client: &'a dyn BuildClient,
    pub reporter: &'a Reporter,
    /// Whether the registry is asked even if the image is here.
    pub pulls: bool,
    /// Where pulls are reported as `docker pull` shows them. Without it each is a step of the build.
    pub pull_progress: Option<&'a Progress>,
    /// Results of other builds, by their names in this one.
    pub inputs: &'a Inputs,
}

impl ImageFinder<'_> {
    /// An image for its platform.
    pub async fn find(
        &self,
        request: &ImageRequest,
    ) -> Result<(Arc<BaseImage>, Arc<HeldImage>), BuildError> {
        if let Some(name) = request.name.strip_prefix(INPUT) {
            let input = self
                .inputs
                .get(name)
                .ok_or_else(|| BuildError::NotFound(format!("build input {name:?} not found")))?;
            return input.as_image(target_name(name)).await;
        }
        let invalid = |why: &dyn std::fmt::Display| BuildError::Invalid(why.to_string());
        let reference = Reference::parse(&request.name);
        let reference = reference.map_err(|why| {
            invalid(&format!(
                "failed to parse stage name {:?}: {why}",
                request.name
            ))
        })?;
        let reference = reference.or_latest();
        let platform = Platform::parse(&request.platform).map_err(|why| invalid(&why))?;
        let report = self.reporter.internal(
            "image metadata",
            &format!("[internal] load metadata for {reference}"),
        );
        let images = self.engine.images();
        let _name = images.hold_name(&reference.to_string());
        let found = self.local_or_pulled(&reference, &platform, &report).await;
        let image = report.finish(found)?;
        let hold = images.hold(image.id())?;
        let held = HeldImage::new(images, &image, hold);
        let digest = image
            .digests
            .iter()
            .find(|own| own.canonical_name() == reference.canonical_name());
        let shown = match digest.and_then(Reference::digest) {
            Some(digest) if reference.digest().is_none() => format!("{reference}@{digest}"),
            _ => reference.to_string(),
        };
        let base = BaseImage {
            id: image.id().to_owned(),
            name: reference.to_string(),
            digest: match digest.and_then(Reference::digest) {
                Some(digest) => digest.to_owned(),
                None => image.record.manifest.clone(),
            },
            reference: shown,
            config: image.config,
        };
        Ok((Arc::new(base), Arc::new(held)))
    }

    async fn local_or_pulled(
        &self,
        reference: &Reference,
        platform: &Platform,
        report: &StepReport,
    ) -> Result<Image, BuildError> {
        let images = self.engine.images();
        let name = reference.to_string();
        let local = images.resolve(&name).ok();
        if let Some(image) = &local
            && !self.pulls
            && platform.distance_to(&image.config.platform()).is_some()
        {
            return Ok(image.clone());
        }
        let auth = self.client.credentials(reference.domain()).await;
        let auth = auth.map_err(BuildError::client("failed to fetch credentials"))?;
        let options = PullOptions {
            platform: Some(platform.clone()),
            auth,
            gc_state: None,
        };
        let (sender, mut messages) = mpsc::unbounded_channel();
        let progress = match self.pull_progress {
            Some(pull_progress) => {
                drop(sender);
                pull_progress.clone()
            }
            None => Progress::to(sender),
        };
        let pull = async {
            let pulled = images.pull(reference, &options, &progress).await;
            drop(progress);
            pulled
        };
        let reported = async {
            let mut parts = BTreeMap::new();
            while let Some(message) = messages.recv().await {
                report_layer(report, &message, &mut parts);
            }
        };
        let (pulled, ()) = tokio::join!(pull, reported);
        let pulled = match (pulled, &local) {
            (Err(error), _) if self.pull_progress.is_some() => return Err(error.into()),
            // An image for another platform is better than none: files can be copied from it.
            (Err(_), Some(local)) if !self.pulls => return Ok(local.clone()),
            (pulled, _) => pulled.map_err(|error| not_found(reference, error))?,
        };
        let image = images.by_id(&pulled.id)?;
        // The tag stays on its current image, if that runs on this host.
        if let Some(local) = local
            && reference.digest().is_none()
            && local.config.platform() != image.config.platform()
        {
            images.tag(local.id(), reference)?;
        }
        Ok(image)
    }
}

/// The name of a target whose result is an input. buildx calls it `0-target::linux/amd64`: which builder, the name, and
/// the platform.
fn target_name(input: &str) -> &str {
    let (name, _) = input.split_once("::").unwrap_or((input, ""));
    let builder = name.trim_start_matches(|letter: char| letter.is_ascii_digit());
    builder.strip_prefix('-').unwrap_or(name)
}

fn not_found(reference: &Reference, error: ImageError) -> BuildError {
    let text = format!("failed to resolve source metadata for {reference}: {error}");
    match error.kind() {
        skep_objects::ErrorKind::NotFound => BuildError::NotFound(text),
        _ => BuildError::Invalid(text),
    }
}

/// Reports how much of a layer has come.
fn report_layer(
    report: &StepReport,
    message: &ProgressMessage,
    parts: &mut BTreeMap<String, SystemTime>,
) {
    let (Some(id), Some(detail)) = (&message.id, &message.progress_detail) else {
        return;
    };
    let started = *parts.entry(id.clone()).or_insert_with(SystemTime::now);
    let is_done = message.status.as_deref() == Some("Pull complete");
    let amount = (detail.current.unwrap_or(0), detail.total.unwrap_or(0));
    report.amount(id, amount, started, is_done);
}
