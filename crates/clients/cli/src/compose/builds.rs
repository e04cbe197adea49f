//! Turns the `build` keys of a stack file into arguments of the command `build`.

use std::path::Path;

use serde_json::{Map, Value, json};

use super::dotenv::Variables;
use super::long_forms::scalar_text;
use crate::error::CliError;

/// The keys that are passed on, with their flags.
const FLAGS: [(&str, &str); 13] = [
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
    ("tags", "tag"),
    ("target", "target"),
];

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Build {
    pub image: String,
    pub arguments: Vec<String>,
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

/// Gives a service without an image the name that Compose would.
pub(super) fn name_images(services: &mut Map<String, Value>, stack: &str) {
    for (name, service) in services {
        if service["build"].is_object() && service["image"].is_null() {
            service["image"] = format!("{stack}-{name}").to_lowercase().into();
        }
    }
}

/// Removes the `build` keys, and returns each different build once.
pub(super) fn take(
    services: &mut Map<String, Value>,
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
        let mut arguments = vec![format!("--tag={image}")];
        for (key, value) in keys
            .iter()
            .filter(|(key, _)| *key != "context" && !key.starts_with("x-"))
        {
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
        let build = Build { image, arguments };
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
