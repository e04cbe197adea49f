//! Implements `extends`: merges a service over another one, from the same file or another.

use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};

use super::dotenv::Variables;
use super::limits::MAX_NESTING;
use super::load::{Loader, parent_dir};
use super::long_forms;
use super::merge::merge_service;
use super::source::{Source, read};
use super::tags::{self, MergeTag};
use crate::error::CliError;

/// Merges every service over the one that it extends. Services must be in their long forms.
pub(super) fn resolve(
    loader: Loader,
    file: &mut Value,
    dir: &Path,
    variables: &Variables,
    tags: &[MergeTag],
) -> Result<(), CliError> {
    let Some(services) = file.get("services").and_then(Value::as_object).cloned() else {
        return Ok(());
    };
    let here = ServiceContext {
        loader,
        services: &services,
        file: None,
        dir,
        variables,
        tags,
    };
    for name in services.keys() {
        file["services"][name] = here.extended(name, name, &mut Vec::new())?;
    }
    Ok(())
}

/// The file that contains a service, and what is needed to resolve it.
struct ServiceContext<'a> {
    loader: Loader,
    services: &'a Map<String, Value>,
    file: Option<&'a Path>,
    dir: &'a Path,
    variables: &'a Variables,
    tags: &'a [MergeTag],
}

/// A service that is being extended: its file, if that is another one, and its name.
type ExtendedService = (Option<PathBuf>, String);

impl ServiceContext<'_> {
    /// Returns a service merged over its base. `extender` is the service that extends it.
    fn extended(
        &self,
        name: &str,
        extender: &str,
        trail: &mut Vec<ExtendedService>,
    ) -> Result<Value, CliError> {
        let step = (self.file.map(Path::to_owned), name.to_owned());
        if trail.contains(&step) {
            return Err(CliError::new(format!(
                "services.{name}: circular reference in extends"
            )));
        }
        if trail.len() > MAX_NESTING {
            return Err(CliError::new(format!(
                "services.{}: extends is nested more than {MAX_NESTING} levels deep",
                trail[0].1
            )));
        }
        let budget = &self.variables.budget;
        let mut service = self.services.get(name).cloned().ok_or_else(|| {
            let place = self
                .file
                .map_or(String::new(), |f| format!(" in {}", f.display()));
            CliError::new(format!(
                "cannot extend service {extender:?}{place}: service {name:?} not found"
            ))
        })?;
        budget.spend_on(&service)?;
        let base = service
            .as_object_mut()
            .and_then(|s| s.shift_remove("extends"));
        let (file, base) = match base {
            None | Some(Value::Null) => return Ok(service),
            Some(Value::String(base)) => (None, base),
            Some(base) => (
                base["file"].as_str().map(|file| self.dir.join(file)),
                base["service"].as_str().unwrap_or(name).to_owned(),
            ),
        };
        budget.spend(size_of_val(self.tags))?;
        trail.push(step);
        let base = match file {
            None => self.extended(&base, name, trail)?,
            Some(path) => {
                let dir = parent_dir(&path);
                let Source { file, tags, .. } = read(&path.to_string_lossy(), budget)?;
                let mut loaded = self.loader.checked(file, self.variables)?;
                if self.loader.builds {
                    super::builds::expand(&mut loaded, &dir);
                }
                long_forms::expand_short_forms(&mut loaded, &dir, self.loader.dialect, budget)?;
                let services = loaded["services"].as_object().cloned().unwrap_or_default();
                let there = ServiceContext {
                    services: &services,
                    file: Some(&path),
                    dir: &dir,
                    tags: &tags,
                    ..*self
                };
                there.extended(&base, name, trail)?
            }
        };
        trail.pop();
        let mut base = json!({"services": {name: base}});
        tags::remove_tagged(&mut base, self.tags);
        let merged = merge_service(base["services"][name].take(), service);
        let mut merged = json!({"services": {name: merged}});
        tags::remove_reset(&mut merged, self.tags);
        Ok(merged["services"][name].take())
    }
}
