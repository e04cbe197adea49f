//! One `-v`: a path of the host or a volume, and how it is mounted.

use std::path::PathBuf;

use skep_objects::api::container::MountPoint;
use skep_objects::api::volume::VolumeCreate;

use super::PlannedMount;
use crate::error::{EngineError, Result};
use crate::paths::clean;
use crate::record::MountRecord;

/// `src:dst[:options]`, where a source that is no path names a volume.
pub(super) fn bind(text: &str, volume_driver: &str) -> Result<PlannedMount> {
    let bad =
        |why: &str| EngineError::invalid(format!("invalid volume specification: '{text}'{why}"));
    let parts: Vec<&str> = text.split(':').collect();
    let (source, target, mode) = match parts[..] {
        [source, target] => (source, target, ""),
        [source, target, mode] => (source, target, mode),
        [target] => ("", target, ""),
        _ => return Err(bad("")),
    };
    if target.is_empty() || (parts.len() > 1 && source.is_empty()) {
        return Err(bad(""));
    }
    let is_path = source.starts_with('/');
    let kind = if is_path { "bind" } else { "volume" };
    if !target.starts_with('/') {
        return Err(bad(&format!(
            ": invalid mount config for type \"{kind}\": invalid mount path: '{target}' mount path must be absolute"
        )));
    }
    let target = clean(target);
    if target == "/" {
        return Err(bad(&format!(
            ": invalid mount config for type \"{kind}\": invalid specification: destination can't be '/'"
        )));
    }
    let mode =
        Mode::parse(mode).ok_or_else(|| EngineError::invalid(format!("invalid mode: {mode}")))?;
    let extra = match (is_path, mode.copy, mode.propagation.is_empty()) {
        (true, Some(_), _) => "VolumeOptions",
        (false, _, false) => "BindOptions",
        _ => "",
    };
    if !extra.is_empty() {
        return Err(bad(&format!(
            ": invalid mount config for type \"{kind}\": field {extra} must not be specified"
        )));
    }
    if !is_path {
        // Plugins have rules of their own.
        if !source.is_empty() && matches!(volume_driver, "" | "local") {
            crate::volume::validate_name(source)?;
        }
        let mut planned = volume(source, &target, !mode.read_only, &mode.text);
        if mode.text.is_empty() {
            "z".clone_into(&mut planned.record.point.mode);
        }
        planned.record.copy_up = mode.copy != Some(false);
        if let Some(volume) = &mut planned.volume {
            volume_driver.clone_into(&mut volume.driver);
        }
        return Ok(planned);
    }
    let point = MountPoint {
        kind: "bind".to_owned(),
        source: clean(source),
        destination: target,
        mode: mode.text.clone(),
        rw: !mode.read_only,
        propagation: mode.propagation,
        ..MountPoint::default()
    };
    let record = MountRecord {
        source: PathBuf::from(clean(source)),
        point,
        recursive_read_only: mode.read_only && kernel_has_recursive_read_only(),
        ..MountRecord::default()
    };
    Ok(PlannedMount {
        record,
        make_source: true,
        ..PlannedMount::default()
    })
}

#[derive(Debug, Default)]
pub(super) struct Mode {
    text: String,
    pub read_only: bool,
    /// Whether a new volume gets the image's content, if the option says so.
    pub copy: Option<bool>,
    pub propagation: String,
}

impl Mode {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut mode = Self {
            text: text.to_owned(),
            ..Self::default()
        };
        // Each kind of option may appear only once.
        let mut kinds = std::collections::BTreeSet::new();
        for word in text.split(',').filter(|_| !text.is_empty()) {
            let kind = match word {
                "ro" | "rw" => "access",
                "z" | "Z" => "label",
                "consistent" | "cached" | "delegated" => "consistency",
                "nocopy" => "copy",
                "private" | "rprivate" | "shared" | "rshared" | "slave" | "rslave" => "propagation",
                _ => return None,
            };
            if !kinds.insert(kind) {
                return None;
            }
            mode.read_only |= word == "ro";
            if kind == "copy" {
                mode.copy = Some(false);
            }
            if kind == "propagation" {
                word.clone_into(&mut mode.propagation);
            }
        }
        Some(mode)
    }
}

pub(super) fn volume(name: &str, target: &str, rw: bool, mode: &str) -> PlannedMount {
    let point = MountPoint {
        kind: "volume".to_owned(),
        name: name.to_owned(),
        destination: target.to_owned(),
        driver: "local".to_owned(),
        mode: mode.to_owned(),
        rw,
        ..MountPoint::default()
    };
    let record = MountRecord {
        point,
        anonymous: name.is_empty(),
        copy_up: true,
        ..MountRecord::default()
    };
    let volume = VolumeCreate {
        name: name.to_owned(),
        ..VolumeCreate::default()
    };
    PlannedMount {
        record,
        volume: Some(volume),
        ..PlannedMount::default()
    }
}

/// Whether what is mounted below a read-only mount can be read-only too: Linux 5.12.
pub(super) fn kernel_has_recursive_read_only() -> bool {
    let name = rustix::system::uname();
    let release = name.release().to_string_lossy().into_owned();
    let mut numbers = release
        .split(|c: char| !c.is_ascii_digit())
        .map(|part| part.parse::<u32>().unwrap_or(0));
    (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0)) >= (5, 12)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bind_is_a_path_or_names_a_volume() {
        let planned = bind("/srv:/data:ro,rslave", "").unwrap();
        let point = &planned.record.point;
        assert_eq!(
            (point.kind.as_str(), point.rw, point.propagation.as_str()),
            ("bind", false, "rslave")
        );
        let planned = bind("vol1:/data", "").unwrap();
        assert_eq!(planned.record.point.mode, "z");
        assert!(planned.record.copy_up && !planned.record.anonymous);
    }

    #[test]
    fn bad_binds_have_dockers_texts() {
        let check = |text: &str, expect: &str| {
            let error = bind(text, "").unwrap_err().to_string();
            assert!(error.contains(expect), "{error}");
        };
        check("a:b:c:d", "invalid volume specification: 'a:b:c:d'");
        check(
            "/a:b",
            "invalid mount path: 'b' mount path must be absolute",
        );
        check("/a:/b:ro,rw", "invalid mode: ro,rw");
        check("/a:/b:nocopy", "field VolumeOptions must not be specified");
        check("a1:/b:rslave", "field BindOptions must not be specified");
        check("/a:/", "destination can't be '/'");
        check("/a:/b:foo", "invalid mode: foo");
        check(
            "a/b:/c",
            "includes invalid characters for a local volume name",
        );
    }
}
