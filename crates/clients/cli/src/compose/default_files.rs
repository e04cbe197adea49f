//! Finds a project's files as Compose does, if none is named.

use std::path::{Path, PathBuf};

use super::dotenv::Variables;
use super::limits::Budget;
use crate::caller;
use crate::error::CliError;

/// In the order of precedence.
const NAMES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];
const OVERRIDES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// Those of `COMPOSE_FILE`, or else the nearest file with a usual name and its override. Empty if there is none.
pub(crate) fn default_files(dir: &Path, env_files: &[String]) -> Result<Vec<String>, CliError> {
    let mut variables = Variables::for_specification(None, Budget::default());
    for file in env_files {
        variables = variables.with_file(&dir.join(file), true)?;
    }
    if env_files.is_empty() {
        variables = variables.with_file(&dir.join(".env"), false)?;
    }
    let set = |name| variables.get(name).filter(|value| !value.is_empty());
    let found: Vec<PathBuf> = if let Some(list) = set("COMPOSE_FILE") {
        let separator = set("COMPOSE_PATH_SEPARATOR").unwrap_or_else(|| ":".to_owned());
        list.split(&separator).map(|file| dir.join(file)).collect()
    } else {
        let first = |dir: &Path, names: [&str; 4]| {
            let mut paths = names.into_iter().map(|name| dir.join(name));
            paths.find(|path| caller::has_file(path))
        };
        let nearest = dir
            .ancestors()
            .find_map(|dir| Some([Some(first(dir, NAMES)?), first(dir, OVERRIDES)]));
        nearest.into_iter().flatten().flatten().collect()
    };
    Ok(found
        .iter()
        .map(|path| path.display().to_string())
        .collect())
}
