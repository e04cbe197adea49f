//! Images in lists and in disk usage.

use std::collections::BTreeMap;

use serde_json::Value;
use skep_engine::Filters;
use skep_image::{Image, Images};
use skep_objects::api::encode::parse_time;
use skep_objects::api::image::ImageSummary;
use time::OffsetDateTime;

use super::selection;
use crate::http::call::Call;
use crate::http::error::Result;
use crate::http::version::Fields;
use crate::settings::ApiVersion;

/// To the nanosecond: several images may be made within a second.
pub(super) fn created(image: &Image) -> OffsetDateTime {
    let created = image.config.created.as_deref().and_then(parse_time);
    created.unwrap_or(OffsetDateTime::UNIX_EPOCH)
}

pub(super) fn bytes(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

/// Rows of `GET /images/json`.
pub fn summaries(call: &Call, images: &[Image]) -> Vec<ImageSummary> {
    let old = Fields::of(call).oldest < ApiVersion(1, 44);
    let users = call.api.images().count_users();
    images
        .iter()
        .map(|image| {
            let mut row = summary(image);
            row.virtual_size = old.then_some(row.size);
            if call.query.flag("shared-size") && call.version >= ApiVersion(1, 42) {
                row.shared_size = shared(image, images);
            }
            if call.version >= ApiVersion(1, 51) {
                row.containers = users.get(image.id()).copied().unwrap_or(0);
            }
            if call.query.flag("manifests") && call.version >= ApiVersion(1, 47) {
                let manifests = manifests(image, call.api.images());
                // What is kept of them on the disk, packed and unpacked.
                row.size = manifests[0]["Size"]["Total"].as_i64().unwrap_or(row.size);
                row.manifests = Some(manifests);
            }
            if call.version < ApiVersion(1, 43) {
                // What has no name at all had one in old answers.
                let none = |list: &Option<Vec<String>>| list.as_ref().is_none_or(Vec::is_empty);
                if none(&row.repo_tags) && none(&row.repo_digests) {
                    row.repo_tags = Some(vec!["<none>:<none>".to_owned()]);
                    row.repo_digests = Some(vec!["<none>@<none>".to_owned()]);
                } else {
                    row.repo_digests = row.repo_digests.filter(|list| !list.is_empty());
                }
            }
            row
        })
        .collect()
}

/// The one image that a name leads to here, as clients list those of several platforms.
pub(super) fn manifests(image: &Image, images: &Images) -> Value {
    let record = &image.record;
    let document = images.blob_bytes(&record.manifest);
    // A push makes another manifest of the same image, which clients must not take for another image.
    let first = record.first_manifest.as_ref();
    let digest = first.map_or(&record.manifest, |first| &first.digest);
    let layers: u64 = record.layers.iter().map(|layer| layer.blob_bytes).sum();
    let content = document + images.blob_bytes(record.config()) + layers;
    let mut platform = serde_json::json!({
        "architecture": image.config.architecture,
        "os": image.config.os,
    });
    if !image.config.variant.is_empty() {
        platform["variant"] = image.config.variant.as_str().into();
    }
    serde_json::json!([{
        "ID": digest,
        "Descriptor": {
            "mediaType": record.manifest_type,
            "digest": digest,
            "size": first.map_or(document, |first| first.bytes),
        },
        "Available": true,
        "Size": {"Content": content, "Total": content + image.size_bytes()},
        "Kind": "image",
        "ImageData": {
            "Platform": platform,
            "Containers": images.containers_of(image.id()),
            "Size": {"Unpacked": image.size_bytes()},
        },
    }])
}

fn summary(image: &Image) -> ImageSummary {
    ImageSummary {
        containers: -1,
        created: created(image).unix_timestamp(),
        id: image.id().to_owned(),
        labels: image.config.labels(),
        parent_id: image.record.parent.clone().unwrap_or_default(),
        repo_digests: Some(image.repo_digests()),
        repo_tags: Some(image.repo_tags()),
        shared_size: -1,
        size: bytes(image.size_bytes()),
        ..ImageSummary::default()
    }
}

/// Bytes of the layers that another image has too.
fn shared(image: &Image, all: &[Image]) -> i64 {
    let others = || all.iter().filter(|other| other.id() != image.id());
    let is_shared = |diff_id: &str| {
        others().any(|other| {
            other
                .record
                .layers
                .iter()
                .any(|layer| layer.diff_id == diff_id)
        })
    };
    let layers = image
        .record
        .layers
        .iter()
        .filter(|layer| is_shared(&layer.diff_id));
    bytes(layers.map(|layer| layer.size_bytes).sum())
}

/// Bytes of all layers, each counted once, and the images with the number of their users.
pub fn usage(
    version: ApiVersion,
    images: &Images,
    users: &BTreeMap<String, i64>,
) -> Result<(i64, Vec<ImageSummary>)> {
    let all = selection::list(images, &Filters::default(), false)?;
    let layers: BTreeMap<&str, u64> = all
        .iter()
        .flat_map(|image| &image.record.layers)
        .map(|layer| (layer.diff_id.as_str(), layer.size_bytes))
        .collect();
    let rows = all.iter().map(|image| {
        let mut row = summary(image);
        row.shared_size = shared(image, &all);
        row.containers = users.get(image.id()).copied().unwrap_or(0);
        row.virtual_size = (version < ApiVersion(1, 44)).then_some(row.size);
        row.repo_digests = row.repo_digests.filter(|list| !list.is_empty());
        row
    });
    Ok((bytes(layers.values().sum()), rows.collect()))
}
