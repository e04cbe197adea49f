//! A file does one job. One of more than 400 lines does several.

use std::path::Path;
use std::process::Command;

const MAX_LINES: usize = 400;
/// Tables, with a line or more for each row.
const TABLES: [&str; 1] = ["crates/skep/src/settings/flags/table.rs"];

#[test]
fn files_are_short() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let listed = Command::new("git")
        .args(["ls-files", "*.rs", "*.js"])
        .current_dir(root)
        .output()
        .unwrap();
    let listed = String::from_utf8(listed.stdout).unwrap();
    let lengths: Vec<(&str, usize)> = listed
        .lines()
        .filter(|file| !file.contains("/generated/") && !TABLES.contains(file))
        // Git still lists a file whose deletion is not staged.
        .filter_map(|file| Some((file, std::fs::read_to_string(root.join(file)).ok()?)))
        .map(|(file, text)| (file, text.lines().count()))
        .collect();
    assert!(lengths.len() > 1000, "{} files", lengths.len());
    let long: Vec<_> = lengths
        .iter()
        .filter(|(_, lines)| *lines > MAX_LINES)
        .collect();
    assert!(long.is_empty(), "{long:?}");
}
