//! Tests of the program use the standard cluster of three managers and two workers, or say why they do not.

use std::path::Path;
use std::process::Command;

const REASON: &str = "// Not the standard cluster:";
/// How many lines above the cluster its reason may begin.
const NEAR_LINES: usize = 4;

#[test]
fn a_test_with_another_cluster_says_why() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut git = Command::new("git");
    git.args(["ls-files", "crates/skep/tests/*.rs"]);
    let listed = git.current_dir(&root).output().expect("git runs");
    let listed = String::from_utf8_lossy(&listed.stdout).into_owned();
    assert!(listed.lines().count() > 100, "{listed}");
    let mut unexplained = Vec::new();
    for file in listed.lines() {
        let text = std::fs::read_to_string(root.join(file)).expect("a listed file can be read");
        let lines: Vec<&str> = text.lines().collect();
        for (at, line) in lines.iter().enumerate() {
            let above = &lines[at.saturating_sub(NEAR_LINES)..at];
            if line.contains("Cluster::managers(") && !above.iter().any(|it| it.contains(REASON)) {
                unexplained.push(format!("{file}:{}", at + 1));
            }
        }
    }
    assert!(
        unexplained.is_empty(),
        "use Cluster::standard(), or write `{REASON} …` above: {unexplained:#?}"
    );
}
