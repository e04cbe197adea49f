//! daemon.json: the same settings as the flags, in one file; a setting in both is an error.

mod value;

use std::path::{Path, PathBuf};

use serde_json::{Map, Value};
use skep_objects::encoding;

use super::flags::{Effect, FLAGS, Flag, FlagValues, Kind};
use value::{is_empty, shown, to_flag_values};

/// Why a configuration file is refused.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("unable to configure the daemon with file {}: open {}: {source}", path.display(), path.display())]
    Read {
        path: PathBuf,
        source: std::io::Error,
    },
    /// It is not a JSON object.
    #[error("unable to configure the daemon with file {}: {reason}", path.display())]
    Parse { path: PathBuf, reason: String },
    /// It has keys that no setting has.
    #[error("unable to configure the daemon with file {}: the following directives don't match any configuration option: {keys}", path.display())]
    Unknown { path: PathBuf, keys: String },
    /// A setting is in it and on the command line.
    #[error("unable to configure the daemon with file {}: the following directives are specified both as a flag and in the configuration file: {conflicts}", path.display())]
    Conflict { path: PathBuf, conflicts: String },
}

/// Keys of dockerd's that no flag of its has, and that have no meaning here.
pub const FILE_ONLY: [&str; 4] = [
    "builder",
    "containerd-plugin-namespace",
    "deprecated-key-path",
    "extensions",
];

/// Keys that have another name beside their own.
const ALIASES: [(&str, &str); 2] = [
    ("host-gateway-ip", "host-gateway-ips"),
    ("storage-opt", "storage-opts"),
];

/// The object whose entries are flags of their own.
const PROXIES: &str = "proxies";

/// Every key that the file may have.
pub fn keys() -> impl Iterator<Item = &'static str> {
    let settings = FLAGS.iter().map(Flag::json_key);
    let others = ALIASES.map(|(other, _)| other);
    settings.chain(FILE_ONLY).chain(others).chain([PROXIES])
}

/// Where daemon.json is looked for when no flag says so: ours, and else the one that dockerd had.
pub const DEFAULT_FILES: [&str; 2] = ["/etc/skep/daemon.json", "/etc/docker/daemon.json"];

/// The flags with a file under them.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// The values, from either source.
    pub given: FlagValues,
    /// The file, if one was read.
    pub file: Option<PathBuf>,
    pub is_dockers: bool,
    /// Keys in it that mean nothing here.
    pub ignored: Vec<String>,
}

/// Lays daemon.json under the flags: the one that `--config-file` names, or the first of `defaults` that
/// is there.
pub fn merge(flags: &FlagValues, defaults: [&Path; 2]) -> Result<Settings, FileError> {
    let asked = flags.value("config-file").map(PathBuf::from);
    let path = match &asked {
        Some(path) => Some(path.as_path()),
        None => defaults.into_iter().find(|path| path.exists()),
    };
    let Some(path) = path else {
        return Ok(Settings {
            given: flags.clone(),
            ..Settings::default()
        });
    };
    let read = |source| FileError::Read {
        path: path.to_owned(),
        source,
    };
    let bytes = std::fs::read(path).map_err(read)?;
    let text = encoding::decode(&bytes).map_err(|why| FileError::Parse {
        path: path.to_owned(),
        reason: why.to_string(),
    })?;
    let mut settings = merge_text(flags, path, &text)?;
    settings.is_dockers = asked.is_none() && path == defaults[1];
    if settings.is_dockers {
        settings.drop_dockerd_paths(flags);
    }
    Ok(settings)
}

impl Settings {
    /// Ignores dockerd's directories and pid file in Docker's own file, because dockerd may be
    /// installed, too. Skep's data goes to a directory below dockerd's, on the same disk, unless
    /// `data_root` decides otherwise.
    fn drop_dockerd_paths(&mut self, flags: &FlagValues) {
        for flag in ["data-root", "exec-root", "pidfile"] {
            if flags.value(flag).is_some() {
                continue;
            }
            let value = self.given.value(flag);
            self.given.unset(flag);
            if let (Some(root), "data-root") = (value, flag) {
                let own = Path::new(&root).join("skep");
                self.given.set(flag, vec![own.display().to_string()]);
            }
        }
    }
}

pub(super) fn merge_text(
    flags: &FlagValues,
    path: &Path,
    text: &str,
) -> Result<Settings, FileError> {
    let mut settings = Settings {
        given: flags.clone(),
        file: Some(path.to_owned()),
        ..Settings::default()
    };
    if text.trim().is_empty() {
        return Ok(settings);
    }
    let parse = |reason: String| FileError::Parse {
        path: path.to_owned(),
        reason,
    };
    let object: Map<String, Value> =
        serde_json::from_str(text).map_err(|error| parse(encoding::json_problem(text, &error)))?;
    let (mut unknown, mut conflicts) = (Vec::new(), Vec::new());
    for (key, value) in flattened(&object) {
        let Some(flag) = FLAGS.iter().find(|flag| is_key_of(&key, flag)) else {
            if !FILE_ONLY.contains(&key.as_str()) {
                unknown.push(key.clone());
            } else if !is_empty(value) {
                settings.ignored.push(key.clone());
            }
            continue;
        };
        if let Some(conflict) = conflict(flags, flag, &key, value) {
            conflicts.push(conflict);
            continue;
        }
        // As Go's zero values: nothing was said.
        let says_nothing = match flag.kind {
            // Zero is a valid duration here.
            Kind::Value if matches!(flag.name, "default-stop-timeout" | "backup-keep-manual") => {
                value.is_null()
            }
            Kind::Value => is_empty(value),
            Kind::Bool | Kind::List => value.as_str() == Some("") || value.is_null(),
        };
        if says_nothing || (flag.effect == Effect::Ignored && is_empty(value)) {
            continue;
        }
        let values = to_flag_values(flag, &key, value).map_err(parse)?;
        settings.given.set(flag.name, values);
    }
    if !unknown.is_empty() {
        return Err(FileError::Unknown {
            path: path.to_owned(),
            keys: unknown.join(", "),
        });
    }
    if !conflicts.is_empty() {
        return Err(FileError::Conflict {
            path: path.to_owned(),
            conflicts: conflicts.join(", "),
        });
    }
    Ok(settings)
}

fn is_key_of(key: &str, flag: &Flag) -> bool {
    let own = flag.json_key();
    own == key || ALIASES.contains(&(key, own))
}

/// What is said of a setting that a flag gives too.
fn conflict(flags: &FlagValues, flag: &Flag, key: &str, value: &Value) -> Option<String> {
    let given = match (flag.kind, flags.value(flag.name)?) {
        (Kind::List, _) => format!("[{}]", flags.list(flag.name).join(" ")),
        (Kind::Bool | Kind::Value, given) => given,
    };
    let shown = shown(value);
    Some(format!("{key}: (from flag: {given}, from file: {shown})"))
}

/// The settings of the file, with those of `proxies` among them.
fn flattened(object: &Map<String, Value>) -> Vec<(String, &Value)> {
    let mut settings = Vec::new();
    for (key, value) in object {
        match value {
            Value::Object(proxies) if key == PROXIES => {
                settings.extend(proxies.iter().map(|(name, value)| (name.clone(), value)))
            }
            _ => settings.push((key.clone(), value)),
        }
    }
    settings
}

#[cfg(test)]
mod tests;
