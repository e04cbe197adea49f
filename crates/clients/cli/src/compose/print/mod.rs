//! Prints a stack file in Docker's layout: two spaces for each level, keys in the order of Docker's types.

mod docker_form;
mod docker_order;
mod key_order;
mod scalar;

use serde_json::{Map, Value, json};

use self::docker_order::order;
use super::dialect::Dialect;
use super::load::StackFile;
use super::long_forms::scalar_text;
use crate::error::CliError;
use crate::grammar::parse_bytes;
use crate::grammar::parse_with_days;
use crate::output::go_duration;

pub(crate) fn print(loaded: &StackFile) -> Result<String, CliError> {
    let mut file = loaded.file.clone();
    let is_docker = loaded.dialect != Dialect::Compose;
    if !file["version"].is_null() {
        file["version"] = super::dialect::version(&file)?.into();
    }
    if is_docker && file["services"].is_null() {
        file["services"] = json!({});
    }
    if let Some(services) = file.get_mut("services").and_then(Value::as_object_mut) {
        for (_, service) in services {
            resolve_values(service, loaded)?;
        }
    }
    for section in ["networks", "volumes", "secrets", "configs"] {
        let entries = file.get_mut(section).and_then(Value::as_object_mut);
        for (key, entry) in entries.into_iter().flatten() {
            if let Some(name) = super::external_objects::external_name(entry, key) {
                entry["external"] = true.into();
                entry["name"] = name.into();
            }
            docker_form::entry(entry, section, &loaded.dir, loaded.dialect);
        }
        if file[section].as_object().is_some_and(Map::is_empty)
            && let Some(file) = file.as_object_mut()
        {
            file.shift_remove(section);
        }
    }
    let mut out = String::new();
    write_value(&mut out, &file, &[], 0);
    Ok(out)
}

/// Converts values to Docker's form: variables with values, sizes in bytes, durations as Go prints them.
fn resolve_values(service: &mut Value, loaded: &StackFile) -> Result<(), CliError> {
    if let Some(ports) = service.get_mut("expose").and_then(Value::as_array_mut) {
        ports
            .iter_mut()
            .for_each(|port| *port = scalar_text(port).into());
    }
    let volumes = service.get_mut("volumes").and_then(Value::as_array_mut);
    for volume in volumes
        .into_iter()
        .flatten()
        .filter_map(Value::as_object_mut)
    {
        volume.shift_remove(super::long_forms::IS_PROJECT_PATH);
    }
    let env = super::convert::environment_map(service, &loaded.variables)?;
    if !env.is_empty() {
        service["environment"] = env.into();
    }
    if let Some(files) = service.get_mut("env_file").and_then(Value::as_array_mut) {
        for file in files {
            *file = file["given"].take();
        }
    }
    if let Some(test) = service.pointer_mut("/healthcheck/test")
        && let Some(command) = test.as_str()
    {
        *test = serde_json::json!(["CMD-SHELL", command]);
    }
    for group in ["limits", "reservations"] {
        if let Some(memory) = service.pointer_mut(&format!("/deploy/resources/{group}/memory")) {
            let bytes = parse_bytes(&scalar_text(memory)).map_err(CliError::new)?;
            *memory = bytes.to_string().into();
        }
    }
    for pointer in [
        "/stop_grace_period",
        "/healthcheck/interval",
        "/healthcheck/timeout",
        "/healthcheck/start_period",
        "/healthcheck/start_interval",
        "/deploy/update_config/delay",
        "/deploy/update_config/monitor",
        "/deploy/rollback_config/delay",
        "/deploy/rollback_config/monitor",
        "/deploy/restart_policy/delay",
        "/deploy/restart_policy/window",
    ] {
        if let Some(value) = service.pointer_mut(pointer)
            && let Some(nanos) = value.as_str().and_then(|text| parse_with_days(text).ok())
        {
            *value = go_duration(nanos).into();
        }
    }
    let hosts = super::convert::host_pairs(service)?;
    if !hosts.is_empty() {
        let text =
            |(host, ip): &(String, String)| format!("{host}:{}", ip.trim_matches(['[', ']']));
        service["extra_hosts"] = hosts.iter().map(text).collect::<Vec<_>>().into();
    }
    if let Some(options) = service
        .pointer_mut("/logging/options")
        .and_then(Value::as_object_mut)
    {
        for (_, value) in options {
            *value = scalar_text(value).into();
        }
    }
    docker_form::service(service, loaded.dialect);
    Ok(())
}

fn write_value(out: &mut String, value: &Value, path: &[&str], depth: usize) {
    let space = "  ".repeat(depth);
    match value {
        Value::Object(map) => {
            let order = order(path);
            let rank = |key: &str| order.iter().position(|k| *k == key).unwrap_or(order.len());
            let mut keys: Vec<&String> = map.keys().collect();
            // Docker sorts these keys by the names of Go's fields.
            let go = |key: &str| {
                match key {
                    "cgroupns_mode" => "cgroup",
                    "env_file" => "environment~",
                    "healthcheck" => "hostname~",
                    key => key,
                }
                .to_owned()
            };
            keys.sort_by(|one, other| {
                let by_rank = rank(one).cmp(&rank(other));
                by_rank.then_with(|| key_order::compare(&go(one), &go(other)))
            });
            for key in keys {
                out.push_str(&format!("{space}{}:", scalar::text(key, 0)));
                let inner: Vec<&str> = path.iter().copied().chain([key.as_str()]).collect();
                write_member(out, &map[key], &inner, depth);
            }
        }
        Value::Array(items) => {
            for item in items {
                let mut text = String::new();
                match item {
                    Value::Object(map) if !map.is_empty() => {
                        write_value(&mut text, item, path, depth + 1)
                    }
                    item => text.push_str(&format!("{space}  {}\n", scalar(item, depth + 1))),
                }
                // The first line begins with the dash.
                out.push_str(&format!("{space}- {}", &text[space.len() + 2..]));
            }
        }
        other => out.push_str(&format!("{space}{}\n", scalar(other, depth + 1))),
    }
}

fn write_member(out: &mut String, value: &Value, path: &[&str], depth: usize) {
    match value {
        Value::Object(map) if !map.is_empty() => {
            out.push('\n');
            write_value(out, value, path, depth + 1);
        }
        Value::Array(items) if !items.is_empty() => {
            out.push('\n');
            write_value(out, value, path, depth + 1);
        }
        other => out.push_str(&format!(" {}\n", scalar(other, depth + 1))),
    }
}

/// The lines of a text are indented to `depth`.
fn scalar(value: &Value, depth: usize) -> String {
    match value {
        Value::Null => "null".to_owned(),
        Value::String(text) => scalar::text(text, 2 * depth),
        Value::Array(_) => "[]".to_owned(),
        Value::Object(_) => "{}".to_owned(),
        other => scalar_text(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn lists_are_set_in_and_texts_quoted_where_needed() {
        let file = json!({"services": {"a": {
            "image": "x:1", "user": "1:2", "command": ["-c", "a: b", "true", "1"],
            "ports": [{"target": 80, "mode": "ingress"}], "deploy": {"replicas": 2, "mode": "replicated"},
        }}, "version": "3.8"});
        let mut out = String::new();
        write_value(&mut out, &file, &[], 0);
        assert_eq!(
            out,
            "version: \"3.8\"\nservices:\n  a:\n    command:\n      - -c\n      - 'a: b'\n      - \"true\"\n      - \"1\"\n    deploy:\n      mode: replicated\n      replicas: 2\n    image: x:1\n    ports:\n      - mode: ingress\n        target: 80\n    user: \"1:2\"\n"
        );
    }
}
