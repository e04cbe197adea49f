//! Turns the `build` keys of a stack file into arguments of the command `build`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::{Map, Value, json};

use super::convert::object_content;
use super::dotenv::Variables;
use super::long_forms::scalar_text;
use crate::error::CliError;

/// The keys that are passed on, with their flags.
const FLAGS: [(&str, &str); 12] = [
    ("args", "build-arg"),
    ("cache_from", "cache-from"),
    ("cache_to", "cache-to"),
    ("extra_hosts", "add-host"),
    ("labels", "label"),
    ("network", "network"),
    ("no_cache", "no-cache"),
    ("platforms", "platform"),
    ("pull", "pull"),
    ("shm_size", "shm-size"),
    ("ssh", "ssh"),
    ("target", "target"),
];

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Build {
    pub image: String,
    /// Its further names.
    pub tags: Vec<String>,
    /// Without any tag.
    pub arguments: Vec<String>,
    /// The content of its secrets, by their ids.
    pub secrets: BTreeMap<String, Vec<u8>>,
    /// Only other builds use the result, and its services keep their image.
    pub is_only_base: bool,
}

impl std::fmt::Debug for Build {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.image.fmt(f)
    }
}

fn is_remote(context: &str) -> bool {
    context.contains("://") || context.starts_with("git@")
}

/// Makes the contexts of one file absolute, before it is merged with files of other directories.
pub(super) fn expand(file: &mut Value, dir: &Path) {
    let services = file.get_mut("services").and_then(Value::as_object_mut);
    for build in services
        .into_iter()
        .flat_map(Map::values_mut)
        .filter_map(|it| it.get_mut("build"))
    {
        if build.is_string() {
            *build = json!({"context": build});
        }
        if let Some(context) = build["context"].as_str().filter(|it| !is_remote(it)) {
            build["context"] = dir.join(context).to_string_lossy().into();
        }
    }
}

/// Gives a service without an image the name that Compose would. Returns these names.
pub(super) fn name_images(services: &mut Map<String, Value>, stack: &str) -> Vec<String> {
    let mut named = Vec::new();
    for (name, service) in services {
        if !service["build"].is_null() && service["image"].is_null() {
            let image = format!("{stack}-{name}").to_lowercase();
            service["image"] = image.as_str().into();
            named.push(image);
        }
    }
    named
}

/// Removes the secrets that only builds use. They are not stored in the swarm, and need no value without `--build`.
pub(super) fn remove_own_secrets(file: &mut Value, used_by_builds: &BTreeSet<String>) {
    let services = file["services"]
        .as_object()
        .into_iter()
        .flat_map(Map::values);
    let used =
        BTreeSet::from_iter(services.flat_map(|service| secret_sources(&service["secrets"])));
    if let Some(Value::Object(secrets)) = file.get_mut("secrets") {
        secrets.retain(|name, _| used.contains(name) || !used_by_builds.contains(name));
    }
}

pub(super) fn used_secrets(services: &Map<String, Value>) -> BTreeSet<String> {
    let all = services.values();
    all.flat_map(|service| secret_sources(&service["build"]["secrets"]))
        .collect()
}

fn secret_sources(references: &Value) -> impl Iterator<Item = String> {
    let all = references.as_array().into_iter().flatten();
    all.map(|reference| scalar_text(reference.get("source").unwrap_or(reference)))
}

fn read_secrets(
    references: &Value,
    defined: &Value,
    dir: &Path,
    variables: &Variables,
) -> Result<BTreeMap<String, Vec<u8>>, CliError> {
    let all = references.as_array().into_iter().flatten();
    let mut secrets = BTreeMap::new();
    for (reference, source) in all.zip(secret_sources(references)) {
        let failed = |why: &str| CliError::new(format!("build secret {source}: {why}"));
        let entry = defined.get(&source);
        let entry = entry.ok_or_else(|| failed("it is not defined in the file's secrets"))?;
        if entry["file"].is_null() && entry["environment"].is_null() && entry["content"].is_null() {
            return Err(failed(
                "it needs file or environment, because a swarm's secrets cannot be read",
            ));
        }
        let content =
            object_content(entry, dir, variables).map_err(|error| failed(&error.message))?;
        variables.budget.spend(content.len())?;
        secrets.insert(
            reference["target"].as_str().unwrap_or(&source).to_owned(),
            content,
        );
    }
    Ok(secrets)
}

/// Removes the `build` keys without building. Returns a notice if there were any.
pub(super) fn skip(services: &mut Map<String, Value>) -> Option<String> {
    let mut names = Vec::new();
    for (name, service) in services {
        let build = service
            .as_object_mut()
            .and_then(|keys| keys.shift_remove("build"));
        names.extend(build.map(|_| name.as_str()));
    }
    (!names.is_empty()).then(|| {
        format!(
            "Not using build: {} will run the last build or the named image. Add --build to deploy changed sources.",
            names.join(", ")
        )
    })
}

/// Removes the `build` keys, and returns each different build once.
pub(super) fn take(
    services: &mut Map<String, Value>,
    defined_secrets: &Value,
    dir: &Path,
    variables: &Variables,
) -> Result<Vec<Build>, CliError> {
    let mut builds = Vec::new();
    for (name, service) in services {
        let Some(Value::Object(keys)) = service
            .as_object_mut()
            .and_then(|it| it.shift_remove("build"))
        else {
            continue;
        };
        let image = scalar_text(&service["image"]);
        let context = keys
            .get("context")
            .map_or_else(|| dir.display().to_string(), scalar_text);
        let references = keys.get("secrets").unwrap_or(&Value::Null);
        let secrets = read_secrets(references, defined_secrets, dir, variables)?;
        let tags = keys.get("tags").map(texts).unwrap_or_default();
        let mut arguments = Vec::new();
        for (key, value) in keys.iter().filter(|(key, _)| {
            !["context", "secrets", "tags"].contains(&key.as_str()) && !key.starts_with("x-")
        }) {
            if key == "dockerfile" {
                let base = Path::new(if is_remote(&context) { "" } else { &context });
                arguments.push(format!(
                    "--file={}",
                    base.join(scalar_text(value)).display()
                ));
                continue;
            }
            let Some((_, flag)) = FLAGS.iter().find(|(known, _)| known == key) else {
                return Err(CliError::new(format!(
                    "services.{name}.build.{key} is not supported by --build: build the image with 'docker compose build'"
                )));
            };
            for text in texts(value) {
                let inherited = variables
                    .get(&text)
                    .filter(|_| key == "args")
                    .map(|it| format!("={it}"));
                arguments.push(format!("--{flag}={text}{}", inherited.unwrap_or_default()));
            }
        }
        arguments.extend(["--".to_owned(), context]);
        let build = Build {
            is_only_base: false,
            image,
            tags,
            arguments,
            secrets,
        };
        if !builds.contains(&build) {
            builds.push(build);
        }
    }
    Ok(builds)
}

fn texts(value: &Value) -> Vec<String> {
    let pair = |(key, value): (&String, &Value)| match value {
        Value::Null => key.clone(),
        value => format!("{key}={}", scalar_text(value)),
    };
    match value {
        Value::Array(items) => items.iter().map(scalar_text).collect(),
        Value::Object(pairs) => pairs.iter().map(pair).collect(),
        value => vec![scalar_text(value)],
    }
}
