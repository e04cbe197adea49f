//! Features store state through the record API, and take the names of labels from the label table.

use std::fs;
use std::path::Path;

const LABEL_TABLE: &str = "crates/base/objects/src/labels/table.rs";

/// Texts that begin with `skep.` and are not labels, or are the prefix of a group of labels.
const NOT_LABELS: &[&str] = &[
    // Prefixes.
    "skep.",
    "skep.autoscale.",
    // Files and systemd units.
    "skep.pid",
    "skep.service",
    "skep.sock",
    "skep.socket",
    // Notes on cluster volumes.
    "skep.copies",
    "skep.copies.status",
    "skep.creating",
    "skep.no-node-expansion",
    "skep.pending-size",
    "skep.node.{node}",
    "skep.problem",
    // Tags of restic snapshots.
    "skep.image=",
    "skep.inconsistent",
    "skep.incomplete",
    "skep.load=",
    "skep.local=",
    "skep.manual",
    "skep.replicated=",
    "skep.volume=",
    "skep.with=",
    // A field of build cache manifests, and the domain of the fallback certificate.
    "skep.cache.v1",
    "skep.invalid",
    // gRPC services.
    "skep.v1.Endpoints",
    "skep.v1.Tunnels",
];

/// The record API, the store below it, and SwarmKit's own RPCs for resources.
const RECORD_API: &[&str] = &[
    "crates/base/objects/src/records/",
    "crates/swarm/manager/src/control/extension.rs",
    "crates/swarm/manager/src/control/server.rs",
    "crates/swarm/manager/src/manager/control.rs",
    "crates/swarm/manager/src/records.rs",
    "crates/swarm/store/src/",
];

/// The product's hand-written files by path, without their tests.
fn sources() -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut folders = vec![root.join("crates")];
    let mut found = Vec::new();
    while let Some(folder) = folders.pop() {
        for path in fs::read_dir(folder).unwrap().map(|it| it.unwrap().path()) {
            let name = path.file_name().unwrap().to_str().unwrap();
            let is_product = !name.trim_end_matches(".rs").ends_with("tests")
                && !["examples", "fuzz.rs", "generated", "label-table.js"].contains(&name);
            if is_product && path.is_dir() {
                folders.push(path);
            } else if is_product && path.extension().is_some_and(|it| it == "rs" || it == "js") {
                let text = fs::read_to_string(&path).unwrap();
                let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
                let lines = code.lines().filter(|it| !it.trim_start().starts_with("//"));
                let relative = path.strip_prefix(root).unwrap().display().to_string();
                found.push((relative, lines.collect::<Vec<_>>().join("\n")));
            }
        }
    }
    assert!(found.iter().any(|(path, _)| path == LABEL_TABLE));
    found
}

/// The string literals that begin with `skep.`, except for the kinds of records and the keys of notes.
fn label_literals(code: &str) -> Vec<&str> {
    let is_record = |line: &str| line.contains("const KIND: ") || line.contains("const KEY: ");
    let lines = code.lines().filter(|line| !is_record(line));
    lines
        .flat_map(|line| line.match_indices("\"skep.").map(|(at, _)| &line[at + 1..]))
        .map(|rest| rest.split('"').next().unwrap())
        .filter(|literal| !NOT_LABELS.contains(literal))
        .collect()
}

/// Whether the code uses SwarmKit's resources or the indices of annotations, in which records and notes are stored.
fn bypasses_record_api(code: &str) -> bool {
    // The allocator passes such events on, unread.
    let code = code.replace("Object::Resource(_)", "");
    let words: Vec<&str> = code
        .split(|it: char| !it.is_alphanumeric() && it != '_')
        .collect();
    let has = |word| words.contains(&word);
    // `Resource` is also a limit of the kernel, and a generic resource of a node.
    let is_swarmkit = (has("swarmkit") || has("skep_store")) && !has("generic_resource");
    let has_method = [
        "resources_by_kind",
        "create_resource",
        "update_resource",
        "remove_resource",
    ];
    is_swarmkit && has("Resource") || has_method.into_iter().any(has) || code.contains(".indices")
}

#[test]
fn names_of_labels_are_only_in_the_table() {
    let mut found = Vec::new();
    for (path, code) in sources().iter().filter(|(path, _)| path != LABEL_TABLE) {
        found.extend(
            label_literals(code)
                .iter()
                .map(|it| format!("{it} in {path}")),
        );
    }
    assert!(
        found.is_empty(),
        "use the constants of {LABEL_TABLE}: {found:#?}"
    );
}

#[test]
fn resources_and_indices_are_only_used_by_the_record_api() {
    let found: Vec<String> = sources()
        .into_iter()
        .filter(|(path, _)| !RECORD_API.iter().any(|it| path.starts_with(it)))
        .filter_map(|(path, code)| bypasses_record_api(&code).then_some(path))
        .collect();
    assert!(
        found.is_empty(),
        "implement `Record` or `VolumeRecord`: {found:#?}"
    );
}

#[test]
fn violations_are_found() {
    let code = "labels.get(\"skep.http\");\nconst KIND: &str = \"skep.tag\";\nopen(\"skep.sock\")";
    assert_eq!(label_literals(code), ["skep.http"]);
    assert!(bypasses_record_api(
        "use skep_objects::swarmkit::{Node, Resource};"
    ));
    assert!(bypasses_record_api("annotations.indices.push(entry)"));
    assert!(bypasses_record_api("view.resources_by_kind(kind)"));
    assert!(!bypasses_record_api("use rustix::process::Resource;"));
}
