//! Cluster volumes of a stack: the volumes of its file with `x-cluster-spec`, as Docker's format has it.

use serde_json::{Map, Value, json};

use super::Parts;
use crate::compose::external_objects::external_name;
use crate::compose::long_forms::{pairs_to_map, scalar_text};
use crate::error::CliError;
use crate::grammar::parse_bytes;

/// Bodies of `POST /volumes/create`. Volumes without that key are made by the nodes that mount them.
pub(super) fn cluster_volumes(parts: &Parts<'_>) -> Result<Vec<Value>, CliError> {
    let own = parts.volumes.iter().filter(|(key, entry)| {
        !entry["x-cluster-spec"].is_null() && external_name(entry, key).is_none()
    });
    own.map(|(key, entry)| {
        let place = format!("volumes.{key}.x-cluster-spec");
        let options = entry["driver_opts"]
            .as_object()
            .cloned()
            .unwrap_or_default();
        let options: Map<String, Value> = options
            .into_iter()
            .map(|(name, value)| (name, scalar_text(&value).into()))
            .collect();
        Ok(json!({
            "Name": parts.name_of(entry, key),
            "Driver": entry["driver"].as_str().unwrap_or_default(),
            "DriverOpts": options,
            "Labels": parts.labels(entry),
            "ClusterVolumeSpec": spec(&entry["x-cluster-spec"], &place)?,
        }))
    })
    .collect()
}

fn spec(given: &Value, place: &str) -> Result<Value, CliError> {
    let mut spec = json!({"AccessMode": {"MountVolume": {}}, "Availability": "active"});
    for (key, value) in entries(given, place)? {
        match key.as_str() {
            "group" => spec["Group"] = value.clone(),
            "availability" => spec["Availability"] = value.clone(),
            "access_mode" => spec["AccessMode"] = access_mode(value, &format!("{place}.{key}"))?,
            "accessibility_requirements" => {
                for (key, list) in entries(value, place)? {
                    let field = match key.as_str() {
                        "requisite" => "Requisite",
                        "preferred" => "Preferred",
                        _ => return Err(unknown(place, key)),
                    };
                    let list = list.as_array().into_iter().flatten();
                    let topology = |entry: &Value| json!({"Segments": pairs_to_map(entry["segments"].clone())});
                    spec["AccessibilityRequirements"][field] = list.map(topology).collect();
                }
            }
            "capacity_range" => {
                for (key, size) in entries(value, place)? {
                    let field = match key.as_str() {
                        "required_bytes" => "RequiredBytes",
                        "limit_bytes" => "LimitBytes",
                        _ => return Err(unknown(place, key)),
                    };
                    let bytes = parse_bytes(&scalar_text(size)).map_err(CliError::new)?;
                    spec["CapacityRange"][field] = bytes.into();
                }
            }
            "secrets" => {
                let secrets = value.as_array().into_iter().flatten();
                let secret =
                    |entry: &Value| json!({"Key": entry["key"], "Secret": entry["secret"]});
                spec["Secrets"] = secrets.map(secret).collect();
            }
            _ => return Err(unknown(place, key)),
        }
    }
    Ok(spec)
}

fn access_mode(given: &Value, place: &str) -> Result<Value, CliError> {
    let mut mode = json!({});
    for (key, value) in entries(given, place)? {
        match key.as_str() {
            "scope" => mode["Scope"] = value.clone(),
            "sharing" => mode["Sharing"] = value.clone(),
            "block_volume" => mode["BlockVolume"] = json!({}),
            "mount_volume" => {
                mode["MountVolume"] = json!({});
                for (key, value) in value.as_object().into_iter().flatten() {
                    let field = match key.as_str() {
                        "fs_type" => "FsType",
                        "mount_flags" => "MountFlags",
                        _ => return Err(unknown(place, key)),
                    };
                    mode["MountVolume"][field] = value.clone();
                }
            }
            _ => return Err(unknown(place, key)),
        }
    }
    // Most volumes are mounted, and need not say so.
    if mode["BlockVolume"].is_null() && mode["MountVolume"].is_null() {
        mode["MountVolume"] = json!({});
    }
    if let Value::Object(mode) = &mut mode {
        mode.retain(|_, value| !value.is_null());
    }
    Ok(mode)
}

fn entries<'a>(
    value: &'a Value,
    place: &str,
) -> Result<impl Iterator<Item = (&'a String, &'a Value)>, CliError> {
    match value {
        Value::Object(map) => Ok(map.iter()),
        _ => Err(CliError::new(format!("{place} must be a mapping"))),
    }
}

fn unknown(place: &str, key: &str) -> CliError {
    CliError::new(format!("{place}: unknown key {key}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spec_becomes_what_the_api_takes() {
        let given = json!({
            "group": "shards",
            "access_mode": {"scope": "multi", "sharing": "all", "mount_volume": {"fs_type": "xfs"}},
            "capacity_range": {"required_bytes": "2G"},
            "accessibility_requirements": {"requisite": [{"segments": {"zone": "a"}}]},
        });
        let expected = json!({
            "Availability": "active", "Group": "shards",
            "AccessMode": {"Scope": "multi", "Sharing": "all", "MountVolume": {"FsType": "xfs"}},
            "CapacityRange": {"RequiredBytes": 2_i64 << 30},
            "AccessibilityRequirements": {"Requisite": [{"Segments": {"zone": "a"}}]},
        });
        assert_eq!(spec(&given, "here").unwrap(), expected);
        let mode = access_mode(&json!({"scope": "single"}), "here").unwrap();
        assert_eq!(mode, json!({"Scope": "single", "MountVolume": {}}));
    }

    #[test]
    fn no_key_is_ignored() {
        let refused = |given: Value| spec(&given, "here").unwrap_err().message;
        assert_eq!(refused(json!({"size": 1})), "here: unknown key size");
        assert_eq!(
            refused(json!({"access_mode": {"mode": 1}})),
            "here.access_mode: unknown key mode"
        );
        assert_eq!(refused(json!("x")), "here must be a mapping");
    }
}
