//! Collects the licences of the libraries in the program, which must be distributed with it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail};
use serde_json::Value;

/// The beginnings of the names of licence files.
const FILES: [&str; 5] = ["license", "licence", "copying", "copyright", "notice"];

/// Returns each licence text once, under the names of the crates that have it on any of these targets.
pub fn collect(targets: &[&str]) -> Result<String> {
    let metadata = metadata(targets)?;
    let mut texts: BTreeMap<String, Vec<String>> = BTreeMap::new();
    // The dashboard bundles these. The licence is each file's first comment.
    for (file, package) in [
        ("yaml-lexer.js", "yaml of npm (ISC)"),
        ("uplot.js", "uplot of npm (MIT)"),
    ] {
        let assets = crate::source().join("../crates/clients/dashboard/assets");
        let text = std::fs::read_to_string(assets.join(file))?;
        let (licence, _) = text
            .split_once("*/")
            .with_context(|| format!("the licence of {file}"))?;
        texts.insert(licence.to_owned(), vec![package.to_owned()]);
    }
    for package in linked(&metadata)? {
        let word = |key: &str| package[key].as_str().unwrap_or_default();
        let crate_name = format!("{} {} ({})", word("name"), word("version"), word("license"));
        let folder = Path::new(word("manifest_path"))
            .parent()
            .context("a path")?;
        let found = licence_texts(folder)?;
        if found.is_empty() {
            texts
                .entry(String::new())
                .or_default()
                .push(crate_name.clone());
        }
        for text in found {
            texts.entry(text).or_default().push(crate_name.clone());
        }
    }
    let mut out = String::from("What skep is linked with, and on which terms.\n");
    for (text, crates) in texts {
        out += &format!("\n{}\n{}\n\n{text}\n", "-".repeat(78), crates.join("\n"));
    }
    Ok(out)
}

/// Describes the whole workspace, so Cargo may fetch crates that the program does not need.
fn metadata(targets: &[&str]) -> Result<Value> {
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned());
    let output = Command::new(cargo)
        .current_dir(crate::source())
        .args(["metadata", "--format-version", "1", "--locked"])
        .args(targets.iter().flat_map(|it| ["--filter-platform", it]))
        .output()
        .context("start cargo")?;
    if !output.status.success() {
        bail!(
            "cargo metadata: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// The third-party packages that are linked into the program `skep`.
fn linked(metadata: &Value) -> Result<Vec<&Value>> {
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let nodes = list(&metadata["resolve"]["nodes"]);
    let by_id: BTreeMap<&str, &Value> = nodes
        .iter()
        .filter_map(|node| Some((node["id"].as_str()?, node)))
        .collect();
    let packages = metadata["packages"].as_array().context("packages")?;
    let program = packages.iter().find(|package| package["name"] == "skep");
    let program = program.and_then(|package| package["id"].as_str());
    let mut open: VecDeque<&str> = program.into_iter().collect();
    let mut seen: BTreeSet<String> = BTreeSet::new();
    while let Some(id) = open.pop_front() {
        if !seen.insert(id.to_owned()) {
            continue;
        }
        let Some(dependencies) = by_id.get(id).and_then(|node| node["deps"].as_array()) else {
            continue;
        };
        for dependency in dependencies {
            // Dependencies of build scripts and tests have a kind.
            let kinds = dependency["dep_kinds"].as_array();
            if kinds.is_some_and(|kinds| kinds.iter().any(|kind| kind["kind"].is_null())) {
                open.extend(dependency["pkg"].as_str());
            }
        }
    }
    let is_linked = |package: &&Value| {
        let id = package["id"].as_str().unwrap_or_default();
        seen.contains(id) && !package["source"].is_null()
    };
    Ok(packages.iter().filter(is_linked).collect())
}

fn licence_texts(folder: &Path) -> Result<Vec<String>> {
    let mut texts = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_lowercase();
        if FILES.iter().any(|file| name.starts_with(file)) && entry.path().is_file() {
            let bytes = std::fs::read(entry.path())?;
            texts.push(String::from_utf8_lossy(&bytes).trim_end().to_owned());
        }
    }
    Ok(texts)
}
