//! Volumes of services: the short form, and the conversion to mounts.

use serde_json::{Map, Value, json};

use super::dialect::Dialect;
use super::external_objects::external_name;
use crate::error::CliError;

/// `[source:]target[:options]`
pub(super) fn short_volume(text: &str, dialect: Dialect) -> Result<Value, CliError> {
    let bad = |why: &str| CliError::new(format!("volumes: invalid spec: {text}: {why}"));
    let split_colons = split_colons(text);
    let (source, target, options) = match split_colons.as_slice() {
        [""] => return Err(bad("empty section between colons")),
        [target] => ("", *target, ""),
        [source, target] => (*source, *target, ""),
        [source, target, options] => (*source, *target, *options),
        _ => return Err(bad("too many colons")),
    };
    if target.is_empty() || (split_colons.len() > 1 && source.is_empty()) {
        return Err(bad("empty section between colons"));
    }
    let is_path = source.starts_with(['/', '.', '~', '\\']) || has_drive(source);
    let mut volume = json!({"type": if is_path { "bind" } else { "volume" }, "target": target});
    if !source.is_empty() {
        volume["source"] = source.into();
    }
    for option in options.split(',').filter(|option| !option.is_empty()) {
        match option {
            "ro" => volume["read_only"] = true.into(),
            "rw" => {}
            "nocopy" => volume["volume"]["nocopy"] = true.into(),
            "rprivate" | "private" | "rshared" | "shared" | "rslave" | "slave" => {
                volume["bind"]["propagation"] = option.into();
            }
            "z" | "Z" if dialect == Dialect::Compose => volume["bind"]["selinux"] = option.into(),
            // Consistency hints have no effect, and Docker accepts any other word too.
            _ => {}
        }
    }
    Ok(volume)
}

/// Whether a path begins with a drive of Windows.
pub(super) fn has_drive(path: &str) -> bool {
    matches!(path.as_bytes(), [drive, b':', ..] if drive.is_ascii_alphabetic())
}

/// Splits at colons, except after a drive letter: `c:\x:/y`. Docker takes each single letter for a drive; here `a:/b`
/// is a volume `a`.
fn split_colons(text: &str) -> Vec<&str> {
    let mut all = Vec::new();
    let mut rest = text;
    loop {
        let path = rest
            .get(2..)
            .filter(|_| has_drive(rest))
            .unwrap_or_default();
        let has_target = |path: &str| {
            let target = path.split_once(':').map_or("", |(_, target)| target);
            target.starts_with('/') || has_drive(target)
        };
        let is_drive = path.starts_with('\\') || path.starts_with('/') && has_target(path);
        let from = if is_drive { 2 } else { 0 };
        let Some(end) = rest[from..].find(':') else {
            all.push(rest);
            return all;
        };
        all.push(&rest[..from + end]);
        rest = &rest[from + end + 1..];
    }
}

/// Converts a volume of a service to a mount. `volumes` is the section of the file.
pub(super) fn mount(
    volume: &Value,
    stack: &str,
    volumes: &Map<String, Value>,
    namespace: &Map<String, Value>,
) -> Result<Value, CliError> {
    let kind = volume["type"].as_str().unwrap_or("volume");
    let source = volume["source"].as_str().unwrap_or_default();
    let mut mount = json!({"Type": kind});
    if !source.is_empty() {
        mount["Source"] = source.into();
    }
    mount["Target"] = volume["target"].clone();
    if volume["read_only"] == true {
        mount["ReadOnly"] = true.into();
    }
    if let Some(consistency) = volume["consistency"].as_str() {
        mount["Consistency"] = consistency.into();
    }
    match kind {
        "bind" => add_bind_options(&mut mount, &volume["bind"])?,
        "tmpfs" => {
            if !source.is_empty() {
                return Err(CliError::new("invalid tmpfs source, source must be empty"));
            }
            let tmpfs = &volume["tmpfs"];
            if !tmpfs["size"].is_null() {
                let size =
                    crate::grammar::parse_bytes(&super::long_forms::scalar_text(&tmpfs["size"]))
                        .map_err(CliError::new)?;
                mount["TmpfsOptions"]["SizeBytes"] = size.into();
            }
            if let Some(mode) = super::long_forms::file_mode(&tmpfs["mode"])? {
                mount["TmpfsOptions"]["Mode"] = mode.into();
            }
        }
        "volume" if !source.is_empty() => {
            add_named_volume(&mut mount, volume, source, stack, volumes, namespace)?
        }
        "volume" => {
            let options = own_options(volume);
            if !options.is_empty() {
                mount["VolumeOptions"] = Value::Object(options);
            }
        }
        "image" => {
            if let Some(subpath) = volume["image"]["subpath"].as_str() {
                mount["ImageOptions"] = json!({"Subpath": subpath});
            }
        }
        "cluster" => add_cluster_volume(&mut mount, source, stack, volumes)?,
        "npipe" => {}
        _ => {
            return Err(CliError::new(
                "volume type must be volume, bind, tmpfs, npipe, or cluster",
            ));
        }
    }
    Ok(mount)
}

fn add_bind_options(mount: &mut Value, bind: &Value) -> Result<(), CliError> {
    if let Some(propagation) = bind["propagation"].as_str() {
        mount["BindOptions"]["Propagation"] = propagation.into();
    }
    if bind["create_host_path"] == true {
        mount["BindOptions"]["CreateMountpoint"] = true.into();
    }
    match bind["recursive"].as_str() {
        None | Some("enabled") => {}
        Some("disabled") => mount["BindOptions"]["NonRecursive"] = true.into(),
        Some("writable") => mount["BindOptions"]["ReadOnlyNonRecursive"] = true.into(),
        Some("readonly") => mount["BindOptions"]["ReadOnlyForceRecursive"] = true.into(),
        Some(other) => {
            return Err(CliError::new(format!(
                "invalid value for bind.recursive: {other}"
            )));
        }
    }
    Ok(())
}

/// A volume that the file's section `volumes` describes.
fn add_named_volume(
    mount: &mut Value,
    volume: &Value,
    source: &str,
    stack: &str,
    volumes: &Map<String, Value>,
    namespace: &Map<String, Value>,
) -> Result<(), CliError> {
    let known = volumes
        .get(source)
        .ok_or_else(|| CliError::new(format!("undefined volume \"{source}\"")))?;
    let mut options = own_options(volume);
    let given = known["name"].as_str().filter(|name| !name.is_empty());
    if let Some(external) = external_name(known, source) {
        mount["Source"] = external.into();
        mount["VolumeOptions"] = Value::Object(options);
        return Ok(());
    }
    mount["Source"] = given
        .map_or_else(|| format!("{stack}_{source}"), str::to_owned)
        .into();
    let mut labels = known["labels"].as_object().cloned().unwrap_or_default();
    if let Some(Value::Object(own)) = options.shift_remove("Labels") {
        labels.extend(own);
    }
    labels.extend(namespace.clone());
    options.insert("Labels".to_owned(), Value::Object(labels));
    let driver = known["driver"].as_str().unwrap_or_default();
    let driver_options = known["driver_opts"]
        .as_object()
        .cloned()
        .unwrap_or_default();
    if !driver.is_empty() || !driver_options.is_empty() {
        let texts: Map<_, _> = driver_options
            .iter()
            .map(|(key, value)| (key.clone(), super::long_forms::scalar_text(value).into()))
            .collect();
        let mut config = json!({});
        if !driver.is_empty() {
            config["Name"] = driver.into();
        }
        if !texts.is_empty() {
            config["Options"] = Value::Object(texts);
        }
        options.insert("DriverConfig".to_owned(), config);
    }
    mount["VolumeOptions"] = Value::Object(options);
    Ok(())
}

/// A cluster volume that the file's section `volumes` names, or any of a group.
fn add_cluster_volume(
    mount: &mut Value,
    source: &str,
    stack: &str,
    volumes: &Map<String, Value>,
) -> Result<(), CliError> {
    if source.is_empty() {
        return Err(CliError::new(
            "invalid cluster source, source cannot be empty",
        ));
    }
    if source.starts_with("group:") {
        return Ok(());
    }
    let known = volumes
        .get(source)
        .ok_or_else(|| CliError::new(format!("undefined volume \"{source}\"")))?;
    let given = known["name"].as_str().filter(|name| !name.is_empty());
    let name = external_name(known, source).or_else(|| given.map(str::to_owned));
    mount["Source"] = name.unwrap_or_else(|| format!("{stack}_{source}")).into();
    Ok(())
}

/// The options of the service, without those of the volume.
fn own_options(volume: &Value) -> Map<String, Value> {
    let given = &volume["volume"];
    let mut options = Map::new();
    if given["nocopy"] == true {
        options.insert("NoCopy".to_owned(), true.into());
    }
    if let Some(subpath) = given["subpath"].as_str() {
        options.insert("Subpath".to_owned(), subpath.into());
    }
    if !given["labels"].is_null() {
        let labels = super::long_forms::pairs_to_map(given["labels"].clone());
        options.insert("Labels".to_owned(), labels);
    }
    options
}

#[cfg(test)]
mod tests {
    use super::split_colons;

    #[test]
    fn a_drive_is_part_of_its_path() {
        for (text, expected) in [
            ("v:/a:ro", &["v", "/a", "ro"][..]),
            ("v:a", &["v", "a"]),
            ("c:/x:/y:ro", &["c:/x", "/y", "ro"]),
            (r"C:\x:/y", &[r"C:\x", "/y"]),
            (r"C:\x:D:\y", &[r"C:\x", r"D:\y"]),
            (r"C:\x", &[r"C:\x"]),
            ("é:/a", &["é", "/a"]),
            ("/d:", &["/d", ""]),
        ] {
            assert_eq!(split_colons(text), expected, "{text}");
        }
    }
}
