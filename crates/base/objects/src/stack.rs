//! What the swarm remembers about a stack: what `GET /stacks/{name}` returns, and how a deployment asks for it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};

/// The decisions of a stack's first deployment. They outlive `stack rm`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Stack {
    pub name: String,
    pub dialect: Dialect,
    /// `None` until it mounts a path of its project.
    pub directory: Option<Directory>,
    /// The id of the node that a Compose project's single replicas prefer.
    pub home: Option<String>,
    /// The ids of the nodes that had something at each mounted host path when they were last asked.
    pub host_paths: BTreeMap<String, BTreeSet<String>>,
    /// The number of the newest release. 0 if it has none.
    pub release: u64,
    /// The names of the variables that had a value in its last deployment.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub variables: BTreeSet<String>,
}

/// By which rules its file is read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Dialect {
    /// Exactly as Docker's CLI does.
    Docker,
    /// Docker's format, with the keys that skep adds.
    #[default]
    V3,
    Compose,
    /// A Compose project whose file is read in Docker's format.
    ComposeV3,
}

/// The values of `--files`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Files {
    InPlace,
    Copy,
}

/// Where the relative paths of a Compose project are.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Directory {
    pub files: Files,
    /// The project's path on the nodes. Empty for a copy.
    pub path: PathBuf,
    /// For each outermost path that a service writes or has written to, its volume, or in place its absolute path.
    pub written: BTreeMap<PathBuf, String>,
}

/// The body of `POST /stacks/{name}/survey`: what only the client knows about a deployment.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SurveyRequest {
    pub dialect: Dialect,
    pub files: Option<Files>,
    /// The project's directory on the client.
    pub checkout: PathBuf,
    /// The first stack file in it.
    pub stack_file: Option<PathBuf>,
    pub mounts: Vec<ProjectMount>,
    /// The sources of the other bind mounts.
    pub host_paths: BTreeSet<String>,
}

/// A bind mount whose source belongs to the project.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ProjectMount {
    pub service: String,
    pub target: String,
    /// Relative to the project's directory.
    pub path: PathBuf,
    pub is_written: bool,
}

/// The answer: the record as this deployment would leave it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Survey {
    pub stack: Stack,
    /// What it decides, in sentences.
    pub notices: Vec<String>,
    pub warnings: Vec<String>,
}

impl Dialect {
    #[must_use]
    pub fn is_project(self) -> bool {
        matches!(self, Self::Compose | Self::ComposeV3)
    }
}

impl fmt::Display for Dialect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Docker | Self::V3 => "Docker's format",
            Self::Compose => "the Compose Specification",
            Self::ComposeV3 => "Docker's format, as a Compose project",
        })
    }
}

impl Directory {
    /// Whether a service writes or has written to this path, above it or below it.
    #[must_use]
    pub fn is_written(&self, path: &Path) -> bool {
        let mut written = self.written.keys();
        written.any(|other| contains(other, path) || contains(path, other))
    }

    /// The innermost entry of [`Self::written`] that is this path or above it.
    #[must_use]
    pub fn place_of(&self, path: &Path) -> Option<(&PathBuf, &String)> {
        let above = self.written.iter();
        above
            .filter(|(other, _)| contains(other, path))
            .max_by_key(|(other, _)| other.components().count())
    }
}

/// Whether the second relative path is the first or below it. `..` does not count as above the project, because the
/// project's own name differs between checkouts.
#[must_use]
pub fn contains(outer: &Path, inner: &Path) -> bool {
    inner
        .strip_prefix(outer)
        .is_ok_and(|rest| !rest.starts_with(".."))
}

/// The way from one absolute directory to an absolute path. It is empty for the directory itself.
#[must_use]
pub fn relative(directory: &Path, path: &Path) -> PathBuf {
    let (directory, path) = (join(directory, Path::new("")), join(path, Path::new("")));
    let pairs = directory.components().zip(path.components());
    let common = pairs.take_while(|(one, other)| one == other).count();
    let up = directory.components().skip(common);
    up.map(|_| Component::ParentDir)
        .chain(path.components().skip(common))
        .collect()
}

/// The absolute path without `.` and `..`.
#[must_use]
pub fn join(directory: &Path, relative: &Path) -> PathBuf {
    let mut path = PathBuf::new();
    for component in directory.components().chain(relative.components()) {
        match component {
            Component::ParentDir => _ = path.pop(),
            Component::CurDir => {}
            other => path.push(other),
        }
    }
    path
}

/// A relative path as a Compose file has it.
#[must_use]
pub fn shown(path: &Path) -> String {
    if path.starts_with("..") {
        return path.display().to_string();
    }
    format!("./{}", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_relative_path_leads_back_to_its_absolute_one() {
        let directory = Path::new("/srv/shop");
        for (path, expected) in [
            ("/srv/shop", ""),
            ("/srv/shop/a/b", "a/b"),
            ("/srv/shopping", "../shopping"),
            ("/etc", "../../etc"),
        ] {
            let found = relative(directory, Path::new(path));
            assert_eq!(found, Path::new(expected));
            assert_eq!(join(directory, &found), Path::new(path));
        }
    }

    #[test]
    fn the_project_contains_nothing_beside_it() {
        for (outer, inner, expected) in [
            ("", "a", true),
            ("", "../a", false),
            ("..", "../a", true),
            ("..", "../../a", false),
            ("a", "ab", false),
        ] {
            let found = contains(Path::new(outer), Path::new(inner));
            assert_eq!(found, expected, "{outer} {inner}");
        }
    }
}
