//! One image in detail: `GET /images/{name}/json`, and its history.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::{Map, Value};
use skep_image::{Image, Images};
use skep_objects::api::encode::{ZERO_TIME, parse_time, rfc3339_nano};
use skep_objects::api::image::{GraphDriver, HistoryItem, ImageInspect, Metadata, RootFs};

use super::summary::{bytes, manifests};
use crate::http::version::Fields;
use crate::settings::ApiVersion;

/// How to run an image: Docker's container config in JSON.
type Config = Map<String, Value>;

fn unix(time: Option<&str>) -> i64 {
    time.and_then(parse_time)
        .map_or(0, |time| time.unix_timestamp())
}

pub fn inspect(
    fields: Fields,
    images: &Images,
    image: &Image,
    with_manifests: bool,
) -> ImageInspect {
    let version = fields.oldest;
    let config = &image.config;
    let size = bytes(image.size_bytes());
    let old = version < ApiVersion(1, 45);
    let time = |text: &str| parse_time(text).map(rfc3339_nano);
    let told = |text: &str| {
        let is_included = version < ApiVersion(1, 52) || !text.is_empty();
        is_included.then(|| text.to_owned())
    };
    let nobody = match fields.newest < ApiVersion(1, 44) {
        true => ZERO_TIME.to_owned(),
        false => String::new(),
    };
    ImageInspect {
        id: image.id().to_owned(),
        repo_tags: image.repo_tags(),
        repo_digests: image.repo_digests(),
        parent: told(image.record.parent.as_deref().unwrap_or_default()),
        comment: told(&config.comment),
        created: config.created.as_deref().and_then(time).unwrap_or(nobody),
        docker_version: told(&config.docker_version),
        author: told(&config.author),
        config: shown_config(version, config.config.as_ref()),
        container: old.then(String::new),
        container_config: old.then(|| filled(config.config.as_ref())),
        architecture: config.architecture.clone(),
        variant: config.variant.clone(),
        os: config.os.clone(),
        os_version: String::new(),
        size,
        virtual_size: (version < ApiVersion(1, 44)).then_some(size),
        graph_driver: GraphDriver {
            data: Some(directories(&images.lower_dirs(image))),
            name: "overlay2".to_owned(),
        },
        root_fs: RootFs {
            kind: config.rootfs.kind.clone(),
            layers: config.rootfs.diff_ids.clone(),
        },
        metadata: Metadata {
            last_tag_time: image
                .record
                .last_tagged
                .as_deref()
                .and_then(time)
                .unwrap_or_else(|| ZERO_TIME.to_owned()),
        },
        manifests: with_manifests.then(|| manifests(image, images)),
    }
}

/// What images say of running them, and no more: those that were committed from containers have a
/// container's whole configuration.
const OF_IMAGES: [&str; 13] = [
    "User",
    "ExposedPorts",
    "Env",
    "Entrypoint",
    "Cmd",
    "Volumes",
    "WorkingDir",
    "Labels",
    "StopSignal",
    "ArgsEscaped",
    "Healthcheck",
    "OnBuild",
    "Shell",
];

/// The configuration as each version of the API has it: up to 1.49 with every field of a container's, up to
/// 1.51 with the usual fields though they be empty, then with what is set.
fn shown_config(version: ApiVersion, config: Option<&Config>) -> Option<Config> {
    if version < ApiVersion(1, 50) {
        return Some(filled(config));
    }
    let is_set = |value: &Value| match value {
        Value::Null | Value::Bool(false) => false,
        Value::String(text) => !text.is_empty(),
        Value::Array(list) => !list.is_empty(),
        Value::Object(map) => !map.is_empty(),
        Value::Bool(true) | Value::Number(_) => true,
    };
    let mut shown = config?.clone();
    shown.retain(|key, value| OF_IMAGES.contains(&key.as_str()) && is_set(value));
    if version < ApiVersion(1, 52) {
        let lists = ["Cmd", "Entrypoint", "Env", "Labels", "OnBuild", "Volumes"];
        let texts = ["User", "WorkingDir"];
        let empty = lists.map(|key| (key, Value::Null)).into_iter();
        for (key, empty) in empty.chain(texts.map(|key| (key, "".into()))) {
            shown.entry(key).or_insert(empty);
        }
    }
    Some(shown)
}

fn filled(config: Option<&Config>) -> Config {
    let empty = skep_objects::api::container::Config::default();
    let mut whole = match serde_json::to_value(empty) {
        Ok(Value::Object(whole)) => whole,
        _ => Config::new(),
    };
    whole.extend(config.cloned().unwrap_or_default());
    whole
}

/// Where the layers lie, in overlay2's words; the uppermost is the image's own.
fn directories(lower: &[PathBuf]) -> BTreeMap<String, String> {
    let text = |dir: &PathBuf| dir.display().to_string();
    let Some((own, rest)) = lower.split_first() else {
        return BTreeMap::new();
    };
    let beside = |name: &str| text(&own.with_file_name(name));
    let mut all = BTreeMap::from([
        ("MergedDir".to_owned(), beside("merged")),
        ("UpperDir".to_owned(), text(own)),
        ("WorkDir".to_owned(), beside("work")),
    ]);
    if !rest.is_empty() {
        let rest: Vec<String> = rest.iter().map(text).collect();
        all.insert("LowerDir".to_owned(), rest.join(":"));
    }
    all
}

/// `GET /images/{name}/history`, newest step first. Steps have the ids of the images that they led to, as far
/// as these are here.
pub fn history(images: &Images, image: &Image) -> Vec<HistoryItem> {
    let mut layers = image.record.layers.iter();
    let mut steps: Vec<HistoryItem> = image
        .config
        .history
        .iter()
        .map(|step| HistoryItem {
            comment: step.comment.clone(),
            created: unix(step.created.as_deref()),
            created_by: step.created_by.clone(),
            id: "<missing>".to_owned(),
            size: match step.empty_layer {
                true => 0,
                false => layers.next().map_or(0, |layer| bytes(layer.size_bytes)),
            },
            tags: None,
        })
        .collect();
    // Layers that no history entry mentions.
    steps.extend(layers.map(|layer| HistoryItem {
        id: "<missing>".to_owned(),
        size: bytes(layer.size_bytes),
        ..HistoryItem::default()
    }));
    steps.reverse();
    let parent = |image: &Image| images.by_id(image.record.parent.as_deref()?).ok();
    let led_to = std::iter::successors(Some(image.clone()), parent);
    for (step, image) in steps.iter_mut().zip(led_to) {
        image.id().clone_into(&mut step.id);
        step.tags = Some(image.repo_tags()).filter(|tags| !tags.is_empty());
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configuration_is_shown_as_the_version_has_it() {
        let config = serde_json::json!({"Cmd": ["a"], "Hostname": "x", "User": "", "Env": null});
        let config = config.as_object();
        let keys = |version| {
            let shown = shown_config(version, config).unwrap();
            shown
                .keys()
                .map(String::as_str)
                .map(str::to_owned)
                .collect::<Vec<_>>()
        };
        assert_eq!(keys(ApiVersion(1, 52)), ["Cmd"]);
        let expect = "Cmd Entrypoint Env Labels OnBuild Volumes User WorkingDir";
        assert_eq!(keys(ApiVersion(1, 51)).join(" "), expect);
        assert!(keys(ApiVersion(1, 49)).contains(&"Hostname".to_owned()));
    }
}
