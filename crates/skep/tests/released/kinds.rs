//! The kinds of records in a swarm's store, and the check that the archives of the newest release have all of them.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use regex::Regex;
use skep_objects::records::notes;
use skep_objects::swarmkit::{Resource, Volume};
use skep_testkit::{Host, eventually};

use crate::released::features::skep;
use crate::released::{NEWEST_RELEASE, archive, tar};

/// The kinds that were added since the newest release. The next one has to record them.
const UNRELEASED: &[&str] = &[
    "skep.backup-last-mount",
    "skep.data-format",
    "skep.removed-services",
    "skep.shared-path",
];

#[test]
fn every_kind_of_record_is_in_an_archive_or_unreleased() {
    let dir = tempfile::tempdir().unwrap();
    let mut archived = BTreeSet::new();
    for name in ["automation", "features", "recovery", "stacks", "store"] {
        let archive = archive(NEWEST_RELEASE, name);
        tar(&["-xzf", &archive, "answers/kinds"], dir.path());
        let kinds = fs::read_to_string(dir.path().join("answers/kinds")).unwrap();
        archived.extend(kinds.lines().map(str::to_owned));
    }
    let declaration = Regex::new(r#"const (?:KIND|KEY): &str = "(skep\.[^"]+)""#).unwrap();
    let mut declared = BTreeSet::new();
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    find_in_sources(&crates, &declaration, &mut declared);
    // One `Record` and one `VolumeRecord` show that the search works.
    assert!(declared.contains("skep.release") && declared.contains("skep.copies"));
    let missing = Vec::from_iter(declared.difference(&archived));
    assert_eq!(
        missing, UNRELEASED,
        "the kinds that are in no archive must be those of UNRELEASED, in alphabetical order"
    );
}

/// Adds the first group of each match in the Rust files below a folder.
fn find_in_sources(folder: &Path, pattern: &Regex, found: &mut BTreeSet<String>) {
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let path = entry.path();
        if entry.file_type().unwrap().is_dir() {
            find_in_sources(&path, pattern, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let source = fs::read_to_string(path).unwrap();
            let lines = source.lines().filter(|line| line.contains("const K"));
            let matches = lines.filter_map(|line| pattern.captures(line));
            found.extend(matches.map(|groups| groups[1].to_owned()));
        }
    }
}

/// The store's records and volumes, from a swarm backup.
pub fn stored(manager: &Host) -> (Vec<Resource>, Vec<Volume>) {
    let key = skep_rpc::Kek::generate();
    let file = manager.dir.join("kinds.bak");
    let key_file = manager.dir.join("kinds.key");
    fs::write(&key_file, key.to_string()).unwrap();
    let files = format!("--key-file {} {}", key_file.display(), file.display());
    skep(manager, &format!("swarm backup -q {files}"));
    let (_, store) = skep_manager::backup::open(&fs::read(&file).unwrap(), &key).unwrap();
    fs::remove_file(&file).unwrap();
    (store.resources, store.volumes)
}

/// The kinds of the store's records, and the keys of the notes on its volumes.
pub fn stored_kinds(manager: &Host) -> BTreeSet<String> {
    let (records, volumes) = stored(manager);
    let kinds = records.iter().map(|record| record.kind.clone());
    let notes = volumes.iter().flat_map(notes::all);
    kinds.chain(notes.map(|(key, _)| key.to_owned())).collect()
}

/// Waits until the store has records of each of these kinds, or of none.
pub fn await_kinds(manager: &Host, kinds: &[&str], are_stored: bool) {
    eventually(&format!("these kinds are stored: {are_stored}"), || {
        let stored = stored_kinds(manager);
        let mut wrong = kinds.to_vec();
        wrong.retain(|kind| stored.contains(*kind) != are_stored);
        wrong.is_empty().then_some(()).ok_or(wrong.join(" "))
    });
}
