//! Every declared dependency is used.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

/// Declared only to enable a feature of a transitive dependency.
const FOR_A_FEATURE: [&str; 1] = ["zlib_rs"];

#[test]
fn no_dependency_is_unused() {
    let platform = format!("{}-unknown-linux-gnu", std::env::consts::ARCH);
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--format-version", "1", "--locked"])
        .args(["--filter-platform", &platform])
        .output()
        .unwrap();
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    let own = metadata["workspace_members"].as_array().unwrap();
    let nodes = metadata["resolve"]["nodes"].as_array().unwrap();
    let mut unused = Vec::new();
    for node in nodes.iter().filter(|node| own.contains(&node["id"])) {
        let mut packages = metadata["packages"].as_array().unwrap().iter();
        let package = packages.find(|package| package["id"] == node["id"]);
        let package = package.unwrap();
        if package["name"] == "skep-features" {
            continue;
        }
        let manifest = Path::new(package["manifest_path"].as_str().unwrap());
        let mut code = String::new();
        read_code(manifest.parent().unwrap(), &mut code);
        for dependency in node["deps"].as_array().unwrap() {
            let name = dependency["name"].as_str().unwrap();
            if !has_word(&code, name) && !FOR_A_FEATURE.contains(&name) {
                unused.push(format!("{name} in {}", manifest.display()));
            }
        }
    }
    assert!(unused.is_empty(), "unused dependencies: {unused:#?}");
}

/// Otherwise `cargo xtask quick` would compile dependencies a second time.
#[test]
fn skep_features_enables_the_features_of_the_whole_workspace() {
    let all = features(&["--workspace", "--exclude=xtask"]);
    let enabled = features(&["--package=skep-features"]);
    let has_features = |line: &&String| line.contains(' ');
    let missing: Vec<_> = all.difference(&enabled).filter(has_features).collect();
    assert!(
        missing.is_empty(),
        "add to tests/skep-features: {missing:#?}"
    );
}

/// Otherwise `cargo xtask test` would compile the workspace again after `cargo run`.
#[test]
fn cargo_run_enables_the_same_features_as_the_tests() {
    let of_tests = features(&["--workspace", "--exclude=xtask"]);
    let of_run = features(&["--edges=normal,build"]);
    let different: Vec<_> = of_run.difference(&of_tests).collect();
    assert!(
        different.is_empty(),
        "add their other features to the dependencies of tests/skep-features: {different:#?}"
    );
}

#[test]
fn the_released_program_has_no_features_for_tests() {
    let released = features(&["--package=skep", "--edges=normal,build"]);
    let is_for_tests = |line: &&String| has_word(line, "testing") || line.contains("test-util");
    assert_eq!(released.iter().find(is_for_tests), None);
}

/// A line for each selected package and dependency, with its enabled features.
fn features(selection: &[&str]) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args(["tree", "--locked", "--prefix=none", "--format={lib} {f}"]);
    tree.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
    let output = tree.args(selection).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    let lines = text
        .lines()
        .map(|line| line.trim_end_matches(" (*)").trim());
    lines.map(str::to_owned).collect()
}

fn read_code(dir: &Path, code: &mut String) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            read_code(&path, code);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            code.push_str(&std::fs::read_to_string(&path).unwrap());
        }
    }
}

fn has_word(text: &str, word: &str) -> bool {
    let is_letter = |c: char| c.is_alphanumeric() || c == '_';
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(is_letter) && !text[at + word.len()..].starts_with(is_letter)
    })
}
