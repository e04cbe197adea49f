//! Converts texts that interpolation left in a file to numbers and flags.

use serde_json::Value;

/// Keys with whole numbers.
const INTEGERS: [&str; 12] = [
    "replicas",
    "parallelism",
    "max_attempts",
    "max_replicas_per_node",
    "pids",
    "pids_limit",
    "scale",
    "target",
    "published",
    "oom_score_adj",
    "retries",
    "value",
];

/// Keys with flags.
pub(super) const FLAGS: [&str; 14] = [
    "privileged",
    "read_only",
    "stdin_open",
    "tty",
    "init",
    "disable",
    "nocopy",
    "external",
    "internal",
    "attachable",
    "create_host_path",
    "enable_ipv4",
    "enable_ipv6",
    "required",
];

pub(super) fn cast(value: &mut Value) {
    match value {
        Value::Object(map) => {
            for (key, value) in map {
                // These keys have texts, or anything.
                if key == "ulimits" {
                    whole_numbers(value);
                }
                if matches!(
                    key.as_str(),
                    "environment" | "labels" | "command" | "entrypoint" | "driver_opts" | "options"
                ) {
                    continue;
                }
                match value {
                    Value::String(text)
                        if INTEGERS.contains(&key.as_str()) && key != "published" =>
                    {
                        if let Ok(number) = text.parse::<i64>() {
                            *value = number.into();
                        }
                    }
                    Value::String(text) if FLAGS.contains(&key.as_str()) => {
                        match text.to_ascii_lowercase().as_str() {
                            "true" | "yes" | "y" | "on" | "1" => *value = true.into(),
                            "false" | "no" | "n" | "off" | "0" => *value = false.into(),
                            _ => {}
                        }
                    }
                    Value::String(text) if key == "mode" && text.starts_with('0') => {
                        if let Ok(mode) = u32::from_str_radix(text.trim_start_matches("0o"), 8) {
                            *value = mode.into();
                        }
                    }
                    other => cast(other),
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(cast),
        _ => {}
    }
}

/// Converts all texts that are whole numbers, at any depth.
fn whole_numbers(value: &mut Value) {
    match value {
        Value::Object(map) => map.values_mut().for_each(whole_numbers),
        Value::String(text) => {
            if let Ok(number) = text.parse::<i64>() {
                *value = number.into();
            }
        }
        _ => {}
    }
}
