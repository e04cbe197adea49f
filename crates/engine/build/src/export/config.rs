//! The configuration of a built image: the same for the same steps, whenever they are asked for.

use skep_image::{HistoryEntry, ImageConfig, RootFs};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::Target;
use crate::BuildError;
use crate::cache::now;
use crate::exec::TreeLayer;
use crate::remote_cache::{CONFIG_FIELD, CachedLayer};

/// BuildKit marks the images that it built by it.
const COMMENT: &str = "buildkit.dockerfile.v0";

fn rfc3339(seconds: i64) -> Option<String> {
    let time = OffsetDateTime::from_unix_timestamp(seconds).ok()?;
    time.format(&Rfc3339).ok()
}

/// The configuration, as the exact bytes that its digest covers.
pub(crate) fn config(
    target: &Target,
    diff_ids: Vec<String>,
    epoch: Option<i64>,
    has_inline_cache: bool,
) -> Result<Vec<u8>, BuildError> {
    let image = &target.image;
    let base = image.base.as_ref().map(|base| &base.config);
    let times = target.tree.layers.iter().filter_map(|layer| match layer {
        TreeLayer::Snapshot(snapshot) => i64::try_from(snapshot.record().created).ok(),
        TreeLayer::Image(..) | TreeLayer::Folder(_) => None,
    });
    let mut times = times.peekable();
    // Instructions without a layer have the time of the layer before them, the first ones that of the next.
    let mut last = times.peek().copied();
    let mut history = base.map(|base| base.history.clone()).unwrap_or_default();
    if let Some(epoch) = epoch {
        for entry in &mut history {
            // Older times are kept. Timestamps in this format sort chronologically as strings.
            let is_later = entry
                .created
                .as_ref()
                .is_some_and(|own| Some(own) > rfc3339(epoch).as_ref());
            if is_later {
                entry.created = rfc3339(epoch);
            }
        }
    }
    let before = history.iter().rev().find_map(|entry| entry.created.clone());
    for step in &image.history {
        if step.layer.is_some() {
            last = times.next().or(last);
        }
        let created = epoch.or(last).and_then(rfc3339).or(before.clone());
        history.push(HistoryEntry {
            created,
            created_by: step.text.clone(),
            comment: COMMENT.to_owned(),
            empty_layer: step.layer.is_none(),
            ..HistoryEntry::default()
        });
    }
    let created = history.last().and_then(|entry| entry.created.clone());
    let config = ImageConfig {
        created: epoch
            .and_then(rfc3339)
            .or(created)
            .or_else(|| rfc3339(i64::try_from(now()).unwrap_or_default())),
        author: image.author.clone(),
        os: image.platform.os.clone(),
        architecture: image.platform.architecture.clone(),
        variant: image.platform.variant.clone(),
        config: Some(image.config.clone()),
        rootfs: RootFs {
            diff_ids,
            ..RootFs::default()
        },
        history,
        ..ImageConfig::default()
    };
    let failed = |error: serde_json::Error| BuildError::Invalid(error.to_string());
    let mut config = serde_json::to_value(&config).map_err(failed)?;
    if has_inline_cache {
        let steps = target.tree.layers.iter().map(|layer| match layer {
            TreeLayer::Snapshot(snapshot) => Some(CachedLayer::of(snapshot)),
            TreeLayer::Image(..) | TreeLayer::Folder(_) => None,
        });
        config[CONFIG_FIELD] = serde_json::to_value(steps.collect::<Vec<_>>()).map_err(failed)?;
    }
    serde_json::to_vec(&config).map_err(failed)
}
