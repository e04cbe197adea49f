//! Checks that skep's help is not copied from the installed Docker CLI.

use std::collections::BTreeSet;
use std::process::Command;

use crate::cli::reference::{Page, skep};

/// The words in lower case, up to the first note in parentheses.
fn wording(text: &str) -> String {
    let text = text.split(" (").next().unwrap_or_default().to_lowercase();
    let words = text.split(|letter: char| !letter.is_alphanumeric());
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
    words.join(" ")
}

/// The wording of each line of a help page, without the column of flags or commands.
fn descriptions(page: &str) -> Vec<String> {
    let unwrapped = page.replace("\n        ", "  ");
    let rows = unwrapped.lines().map(str::trim);
    rows.map(|row| wording(row.split_once("  ").map_or(row, |(_, text)| text)))
        .filter(|text| !text.is_empty())
        .collect()
}

#[test]
fn no_description_equals_one_of_the_docker_cli() {
    let home = tempfile::tempdir().unwrap();
    let no_daemon = format!("unix://{}/none.sock", home.path().display());
    let (mut ours, mut dockers) = (BTreeSet::new(), BTreeSet::new());
    for line in skep(&["__manual"]).lines() {
        let page: Page = serde_json::from_str(line).unwrap();
        // For a command that only skep has, Docker prints an error or the help of its group.
        let output = Command::new("docker")
            .args(page.name.split(' ').skip(1))
            .arg("--help")
            .env("DOCKER_CONFIG", home.path())
            .env("DOCKER_HOST", &no_daemon)
            .env_remove("DOCKER_CONTEXT")
            .output()
            .expect("the docker CLI is installed");
        dockers.extend(descriptions(&String::from_utf8_lossy(&output.stdout)));
        ours.insert(wording(&page.about));
        ours.extend(page.text.lines().map(wording));
        ours.extend(page.options.iter().map(|(_, text)| wording(text)));
    }
    assert!(dockers.len() > 300, "too little help: {dockers:#?}");
    let copied: Vec<_> = ours.intersection(&dockers).collect();
    assert!(copied.is_empty(), "reword these: {copied:#?}");
}
