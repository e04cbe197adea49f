//! Finds the workspace's packages and their test functions in the sources, without a build.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde_json::Value;

use crate::command::{cargo, output, repository};

pub struct Package {
    pub name: String,
    /// Relative to the repository.
    pub folder: PathBuf,
    pub tests: Vec<TestFunction>,
}

pub struct TestFunction {
    /// Relative to the package.
    pub file: PathBuf,
    pub name: String,
    pub attributes: String,
}

pub fn packages() -> Result<Vec<Package>> {
    let metadata = output(&mut cargo(&["metadata", "--format-version=1", "--no-deps"]))?;
    let metadata: Value = serde_json::from_str(&metadata)?;
    let mut packages = Vec::new();
    for package in metadata["packages"].as_array().context("no packages")? {
        let text = |key: &str| package[key].as_str().context("incomplete metadata");
        let folder = Path::new(text("manifest_path")?).with_file_name("");
        packages.push(Package {
            name: text("name")?.to_owned(),
            tests: tests_below(&folder)?,
            folder: folder.strip_prefix(repository())?.to_owned(),
        });
    }
    Ok(packages)
}

fn tests_below(package: &Path) -> Result<Vec<TestFunction>> {
    let (mut tests, mut folders) = (Vec::new(), vec![package.to_owned()]);
    while let Some(folder) = folders.pop() {
        for entry in folder.read_dir()? {
            let entry = entry?;
            let path = entry.path();
            if entry.file_type()?.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|it| it == "rs") {
                tests.extend(tests_in(
                    path.strip_prefix(package)?,
                    &fs::read_to_string(&path)?,
                ));
            }
        }
    }
    Ok(tests)
}

/// Relies on rustfmt's layout. Tests whose names come from a macro are left out.
fn tests_in(file: &Path, code: &str) -> Vec<TestFunction> {
    let (mut tests, mut attributes) = (Vec::new(), String::new());
    for line in code.lines().map(str::trim) {
        if line.starts_with("#[") {
            attributes += line;
        } else if let Some(rest) = line.trim_start_matches("async ").strip_prefix("fn ") {
            let attributes = std::mem::take(&mut attributes);
            let is_test = attributes.contains("#[test]") || attributes.contains("#[tokio::test");
            if is_test && !rest.starts_with('$') {
                let name = rest.split('(').next().unwrap_or(rest).to_owned();
                tests.push(TestFunction {
                    file: file.to_owned(),
                    name,
                    attributes,
                });
            }
        }
    }
    tests
}

#[cfg(test)]
impl Package {
    pub fn of_one_file(name: &str, folder: &str, file: &str, code: &str) -> Self {
        Self {
            name: name.to_owned(),
            folder: folder.into(),
            tests: tests_in(Path::new(file), code),
        }
    }
}
