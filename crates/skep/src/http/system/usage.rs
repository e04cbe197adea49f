//! `GET /system/df`.

use serde::Serialize;
use skep_build::CacheEntry;
use skep_engine::ListOptions;
use skep_objects::api::container::ContainerSummary;
use skep_objects::api::encode;
use skep_objects::api::image::ImageSummary;
use skep_objects::api::volume::Volume;

use crate::http::Api;
use crate::http::error::{ApiError, Result};
use crate::http::query::Query;
use crate::http::version::{Fields, answers};
use crate::settings::ApiVersion;

/// What is on the disk, by kind: lists as ever, and since 1.52 sums.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct DiskUsage {
    #[serde(skip_serializing_if = "Option::is_none")]
    layers_size: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    images: Option<Vec<ImageSummary>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    containers: Option<Vec<ContainerSummary>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    volumes: Option<Vec<Volume>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    build_cache: Option<Vec<BuildCache>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    image_usage: Option<Usage<ImageSummary>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    container_usage: Option<Usage<ContainerSummary>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    volume_usage: Option<Usage<Volume>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    build_cache_usage: Option<Usage<BuildCache>>,
}

/// An entry of the build cache.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct BuildCache {
    #[serde(rename = "ID")]
    id: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    parents: Vec<String>,
    r#type: &'static str,
    description: String,
    in_use: bool,
    shared: bool,
    size: i64,
    created_at: String,
    last_used_at: String,
    usage_count: u64,
}

impl From<CacheEntry> for BuildCache {
    fn from(entry: CacheEntry) -> Self {
        Self {
            id: entry.id,
            parents: entry.parents,
            r#type: entry.kind,
            description: entry.description,
            in_use: entry.is_in_use,
            shared: entry.is_shared,
            size: i64::try_from(entry.bytes).unwrap_or(i64::MAX),
            created_at: encode::rfc3339_nano(entry.created.into()),
            last_used_at: encode::rfc3339_nano(entry.last_used.into()),
            usage_count: entry.usage_count,
        }
    }
}

/// The disk usage of one kind of object, and how much of it is unused.
#[derive(Debug, Serialize, PartialEq)]
#[serde(rename_all = "PascalCase")]
struct Usage<T> {
    active_count: usize,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    items: Vec<T>,
    reclaimable: i64,
    total_count: usize,
    total_size: i64,
}

impl<T> Usage<T> {
    /// Adds up; a size that is not known is -1.
    fn of(items: Vec<T>, size: impl Fn(&T) -> i64, is_active: impl Fn(&T) -> bool) -> Self {
        let bytes = |item: &T| size(item).max(0);
        let idle = items.iter().filter(|item| !is_active(item));
        Self {
            active_count: items.iter().filter(|item| is_active(item)).count(),
            reclaimable: idle.map(bytes).sum(),
            total_count: items.len(),
            total_size: items.iter().map(bytes).sum(),
            items,
        }
    }
}

/// What an answer has: a request with `verbose`, whatever its value, gets sums.
#[derive(Debug, Clone, Copy)]
struct Form {
    lists: bool,
    sums: bool,
    /// The sums have the lists in them.
    verbose: bool,
}

impl Form {
    fn of(version: ApiVersion, query: &Query) -> Result<Self> {
        let text = version
            .knows(52, query.given("verbose"))
            .unwrap_or_default();
        let verbose = match text {
            "" | "0" | "f" | "F" | "false" | "False" | "FALSE" => false,
            "1" | "t" | "T" | "true" | "True" | "TRUE" => true,
            other => {
                return Err(ApiError::invalid(format!(
                    "invalid value for verbose: {other}"
                )));
            }
        };
        Ok(Self {
            lists: text.is_empty(),
            sums: version >= ApiVersion(1, 52),
            verbose,
        })
    }

    /// The list, and the sums.
    fn tell<T>(self, mut usage: Usage<T>) -> (Option<Vec<T>>, Option<Usage<T>>) {
        let items = std::mem::take(&mut usage.items);
        if self.lists {
            return (Some(items), self.sums.then_some(usage));
        }
        if self.verbose {
            usage.items = items;
        }
        (None, Some(usage))
    }
}

/// Measures what `type` asks for, or everything.
pub async fn disk_usage(api: &Api, fields: Fields, query: &Query) -> Result<DiskUsage> {
    let version = fields.newest;
    // Before 1.42 clients could not request only some types.
    let asked = query.all("type");
    let kinds: Vec<&str> = asked.filter(|_| version >= ApiVersion(1, 42)).collect();
    let known = ["container", "image", "volume", "build-cache"];
    if let Some(unknown) = kinds.iter().find(|kind| !known.contains(kind)) {
        return Err(ApiError::invalid(format!("unknown object type: {unknown}")));
    }
    let form = Form::of(version, query)?;
    let wants = |kind: &str| kinds.is_empty() || kinds.contains(&kind);
    let mut told = DiskUsage::default();
    if wants("container") {
        (told.containers, told.container_usage) = form.tell(containers(api, version).await?);
    }
    if wants("image") {
        let usage = images(api, fields.oldest).await?;
        told.layers_size = form.lists.then_some(usage.total_size);
        (told.images, told.image_usage) = form.tell(usage);
    }
    if wants("volume") {
        let volumes = api.engine.volumes().usage().await?;
        let of = |volume: &Volume| volume.usage_data.clone().unwrap_or_default();
        let usage = Usage::of(volumes, |it| of(it).size, |it| of(it).ref_count > 0);
        (told.volumes, told.volume_usage) = form.tell(usage);
    }
    if wants("build-cache") {
        let entries = api.build.builder().cache_entries().await;
        let entries = entries.into_iter().map(BuildCache::from).collect();
        // What images share is theirs.
        let own = |entry: &BuildCache| if entry.shared { 0 } else { entry.size };
        let usage = Usage::of(entries, own, |entry| entry.in_use);
        (told.build_cache, told.build_cache_usage) = form.tell(usage);
    }
    Ok(told)
}

/// Logs count in `SizeRw`, because that is the only size that Docker's clients add up.
async fn containers(api: &Api, version: ApiVersion) -> Result<Usage<ContainerSummary>> {
    let all = ListOptions {
        all: true,
        size: true,
        ..ListOptions::default()
    };
    let mut rows = api.engine.list(&all).await?;
    for row in &mut rows {
        // The container may have been removed meanwhile.
        let log = api.engine.log_bytes(&row.id).await.unwrap_or(0);
        row.size_rw = row.size_rw.saturating_add_unsigned(log);
        row.size_root_fs = row.size_root_fs.saturating_add_unsigned(log);
        answers::row(version, row);
    }
    let runs = |row: &ContainerSummary| ["running", "paused", "restarting"].contains(&&*row.state);
    Ok(Usage::of(rows, |row| row.size_rw, runs))
}

/// Layers count once, however many images have them.
async fn images(api: &Api, version: ApiVersion) -> Result<Usage<ImageSummary>> {
    let (layers, images) = api.image_usage(version).await?;
    let own = |image: &ImageSummary| image.size - image.shared_size.max(0);
    let usage = Usage::of(images, own, |image| image.containers > 0);
    Ok(Usage {
        reclaimable: layers - (usage.total_size - usage.reclaimable),
        total_size: layers,
        ..usage
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_nobody_uses_can_be_reclaimed() {
        // Of 3 bytes and in use, of an unknown size, of 5 bytes and idle.
        let usage = || Usage::of(vec![3_i64, -1, 5], |size| *size, |size| *size == 3);
        let sums = json!({
            "ActiveCount": 1, "Reclaimable": 5, "TotalCount": 3, "TotalSize": 8,
        });
        let check = |minor: u32, query: &str, list: bool, sums: Option<serde_json::Value>| {
            let form = Form::of(ApiVersion(1, minor), &Query::parse(query)).expect("good");
            let (items, told) = form.tell(usage());
            let told = told.map(|told| serde_json::to_value(told).expect("JSON"));
            assert_eq!((items.is_some(), told), (list, sums), "{minor} {query}");
        };
        check(51, "verbose=1", true, None);
        check(52, "", true, Some(sums.clone()));
        check(52, "verbose=0", false, Some(sums.clone()));
        let mut whole = sums;
        whole["Items"] = json!([3, -1, 5]);
        check(55, "verbose=true", false, Some(whole));
        let refused = Form::of(ApiVersion(1, 52), &Query::parse("verbose=x")).unwrap_err();
        assert_eq!(refused.message, "invalid value for verbose: x");
    }
}
