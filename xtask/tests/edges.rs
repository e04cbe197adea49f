//! Dependencies follow the rule in ARCHITECTURE.md.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

/// The other folders that a folder of `crates`, or a feature, may use.
const ALLOWED: [(&str, &[&str]); 6] = [
    ("engine", &["base"]),
    ("clients", &["base"]),
    ("swarm", &["base", "engine"]),
    ("features", &["base", "engine", "swarm", "clients"]),
    ("skep", &["base", "engine", "swarm", "clients", "features"]),
    ("backup", &["replication"]),
];

fn metadata() -> serde_json::Value {
    let output = Command::new(env!("CARGO"))
        .args([
            "metadata",
            "--format-version",
            "1",
            "--no-deps",
            "--offline",
        ])
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Else `cargo package` finds no crate of that name.
#[test]
fn what_is_published_depends_on_nothing_that_is_not() {
    let metadata = metadata();
    let packages = metadata["packages"].as_array().unwrap();
    // An empty list of registries is `publish = false`.
    let (private, public): (Vec<_>, Vec<_>) = packages
        .iter()
        .partition(|package| package["publish"].as_array().is_some_and(Vec::is_empty));
    let private: BTreeSet<&str> = private.iter().filter_map(|p| p["name"].as_str()).collect();
    assert!(private.contains("xtask"));
    for package in public {
        let dependencies = package["dependencies"].as_array().unwrap().iter();
        for name in dependencies.filter_map(|dependency| dependency["name"].as_str()) {
            assert!(!private.contains(name), "{} -> {name}", package["name"]);
        }
    }
}

#[test]
fn dependencies_between_folders_run_one_way() {
    let metadata = metadata();
    let root = Path::new(metadata["workspace_root"].as_str().unwrap()).join("crates");
    // The folder, and the one in it: that of the feature.
    let folders = |path: &serde_json::Value| {
        let mut parts = Path::new(path.as_str()?).strip_prefix(&root).ok()?.iter();
        Some((
            parts.next()?.to_str()?.to_owned(),
            parts.next()?.to_str()?.to_owned(),
        ))
    };
    let mut found = BTreeSet::new();
    for package in metadata["packages"].as_array().unwrap() {
        let Some(from) = folders(&package["manifest_path"]) else {
            continue;
        };
        let dependencies = package["dependencies"].as_array().unwrap().iter();
        for dependency in dependencies.filter(|it| it["kind"] != "dev" && it["path"].is_string()) {
            let to = folders(&dependency["path"]).unwrap_or_default();
            let edge = match (&*from.0, &*to.0) {
                ("features", "features") => (&*from.1, &*to.1),
                edge => edge,
            };
            let allowed = ALLOWED
                .iter()
                .find(|it| it.0 == edge.0 && it.1.contains(&edge.1));
            assert!(
                edge.0 == edge.1 || allowed.is_some(),
                "{} must not use {}",
                package["name"],
                dependency["name"]
            );
            found.extend(allowed);
        }
    }
    assert_eq!(found, BTreeSet::from(ALLOWED));
}

/// The modules of the program in the order in which they build on each other.
#[test]
fn modules_of_the_daemon_use_only_those_before_them() {
    const ORDER: [&str; 4] = ["settings", "observe", "http", "daemon"];
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates/skep/src");
    for (number, module) in ORDER.iter().enumerate() {
        let mut folders = vec![source.join(module)];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(folder).unwrap() {
                let path = entry.unwrap().path();
                if path.is_dir() {
                    folders.push(path);
                    continue;
                }
                let text = fs::read_to_string(&path).unwrap();
                for later in &ORDER[number + 1..] {
                    let is_used = text.contains(&format!("crate::{later}"));
                    assert!(!is_used, "{} uses {later}", path.display());
                }
            }
        }
    }
}
