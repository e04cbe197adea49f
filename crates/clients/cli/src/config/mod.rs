//! Reads and writes `config.json`, the user's settings.

mod settings;

use std::io::Write as _;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use skep_files::{Durability, NewFile};

use crate::caller::env;
use crate::error::CliError;

#[derive(Debug, Clone, Default)]
pub struct ConfigFile {
    path: PathBuf,
    /// An empty object if there is no file.
    pub value: Value,
}

impl ConfigFile {
    /// Reads `config.json` of a directory. Mistakes cause a warning, and the rest counts, as with Docker.
    pub fn load(dir: &Path) -> Self {
        let path = dir.join("config.json");
        let (value, mistake) = settings::read(&std::fs::read(&path).unwrap_or_default());
        if let Some(why) = mistake {
            eprintln!(
                "WARNING: Error parsing config file ({}): {why}",
                path.display()
            );
        }
        Self { path, value }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// A setting such as `psFormat`. `None` if it is missing or empty.
    pub fn text(&self, name: &str) -> Option<&str> {
        let text = self.value.get(name)?.as_str()?;
        Some(text).filter(|text| !text.is_empty())
    }

    /// Sets or removes a value; the file is written by [`Self::save`].
    pub fn set(&mut self, name: &str, value: Option<Value>) {
        if let Some(object) = self.value.as_object_mut() {
            match value {
                Some(value) => drop(object.insert(name.to_owned(), value)),
                None => drop(object.shift_remove(name)),
            }
        }
    }

    /// Replaces the file as a whole.
    pub fn save(&mut self) -> Result<(), CliError> {
        if self.value.get("auths").is_none() {
            self.set("auths", Some(json!({})));
        }
        let dir = self.path.parent().unwrap_or_else(|| Path::new("."));
        let bad =
            |error: std::io::Error| CliError::new(format!("save {}: {error}", self.path.display()));
        std::fs::create_dir_all(dir).map_err(bad)?;
        // If the file is a link, its target is replaced.
        let target = std::fs::canonicalize(&self.path).unwrap_or_else(|_| self.path.clone());
        let written = NewFile::create_shared(&target, 0o600).and_then(|mut file| {
            file.write_all(indented(&sorted(&self.value)).as_bytes())?;
            file.commit(Durability::Cached)
        });
        written.map_err(bad)
    }
}

/// The directory of `config.json`, where no flag names another.
pub(crate) fn default_dir() -> PathBuf {
    env("DOCKER_CONFIG").map_or_else(
        || Path::new(&env("HOME").unwrap_or_else(|| "/".to_owned())).join(".docker"),
        PathBuf::from,
    )
}

/// Sorts the keys at every level.
fn sorted(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let mut all: Vec<_> = fields.iter().collect();
            all.sort_by_key(|(name, _)| *name);
            Value::Object(
                all.into_iter()
                    .map(|(name, value)| (name.clone(), sorted(value)))
                    .collect(),
            )
        }
        other => other.clone(),
    }
}

/// Indents with tabs, as Docker does.
fn indented(value: &Value) -> String {
    use serde::Serialize as _;
    let mut bytes = Vec::new();
    let formatter = serde_json::ser::PrettyFormatter::with_indent(b"\t");
    let mut serializer = serde_json::Serializer::with_formatter(&mut bytes, formatter);
    // Writing a value to memory cannot fail.
    let _ = value.serialize(&mut serializer);
    String::from_utf8(bytes).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_saved_is_read_again_and_only_the_user_may_read_it() {
        use std::os::unix::fs::PermissionsExt as _;
        let dir = tempfile::tempdir().unwrap();
        let mut config = ConfigFile::load(&dir.path().join("new"));
        config.set("currentContext", Some("far".into()));
        config.save().unwrap();
        let again = ConfigFile::load(&dir.path().join("new"));
        assert_eq!(again.text("currentContext"), Some("far"));
        let mode = std::fs::metadata(again.path())
            .unwrap()
            .permissions()
            .mode();
        assert_eq!(mode & 0o777, 0o600);
    }
}
