//! The edges between crates are those of ARCHITECTURE.md, and no others.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

/// Programs that try the other crates, and so may use any of them.
const TRIAL_PROGRAMS: [&str; 2] = ["skep-bench", "skep-fuzz"];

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

/// The list in ARCHITECTURE.md: the crates with their levels, and the crates that they use.
fn listed_edges() -> BTreeMap<String, (u32, BTreeSet<String>)> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../ARCHITECTURE.md");
    let text = std::fs::read_to_string(path).unwrap();
    let section = text.split("\n## Allowed edges\n").nth(1).unwrap();
    let list = section.split("```").nth(1).unwrap();
    let full_name = |name: &str| match name.trim() {
        "skep" => "skep".to_owned(),
        name => format!("skep-{name}"),
    };
    let edges = list.lines().filter(|line| !line.is_empty()).map(|line| {
        let (user, used) = line.split_once("->").unwrap();
        let (level, user) = user.trim().split_once(' ').unwrap();
        let used = used.split(',').filter(|name| !name.trim().is_empty());
        let used = used.map(full_name).collect();
        (full_name(user), (level.parse().unwrap(), used))
    });
    edges.collect()
}

#[test]
fn crates_use_exactly_the_crates_that_the_architecture_lists() {
    let metadata = metadata();
    let mut listed = listed_edges();
    for package in metadata["packages"].as_array().unwrap() {
        let name = package["name"].as_str().unwrap();
        let edges: BTreeSet<String> = package["dependencies"]
            .as_array()
            .unwrap()
            .iter()
            // Tests may look wider than the code they test.
            .filter(|dependency| dependency["kind"].as_str() != Some("dev"))
            .filter_map(|dependency| dependency["name"].as_str())
            .filter(|dependency| {
                dependency.starts_with("skep") && *dependency != "skep-async-trait"
            })
            .map(str::to_owned)
            .collect();
        if TRIAL_PROGRAMS.contains(&name) {
            continue;
        }
        let listed = listed.remove(name).map(|(_, used)| used);
        assert_eq!(
            edges,
            listed.unwrap_or_default(),
            "what {name} uses, and what ARCHITECTURE.md says"
        );
    }
    assert!(listed.is_empty(), "no such crates: {:?}", listed.keys());
}

#[test]
fn crates_use_only_crates_of_lower_levels() {
    let listed = listed_edges();
    for (name, (level, used)) in &listed {
        for other in used {
            let (other_level, _) = &listed[other];
            assert!(
                other_level < level,
                "{name} ({level}) -> {other} ({other_level})"
            );
        }
    }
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
