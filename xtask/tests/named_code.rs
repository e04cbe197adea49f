//! Files, types, functions and settings that the pages for developers quote are in the sources.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// Names of other projects, and of the kernel.
const FOREIGN: [&str; 3] = [
    "confchangeaddlearnernode",
    "confchangeaddnode",
    "resolve_beneath",
];
/// Shorter words are placeholders and units.
const MIN_LETTERS: usize = 4;

#[test]
fn what_pages_quote_is_in_the_sources() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut known = BTreeSet::from(FOREIGN.map(str::to_owned));
    for folder in [".github", "crates", "tests", "xtask", "packaging"] {
        for file in files(&root.join(folder)) {
            known.extend(words(&file.to_string_lossy()));
            // Some files are binary.
            known.extend(words(&fs::read_to_string(&file).unwrap_or_default()));
        }
    }
    let mut pages = files(&root.join("docs/internals"));
    pages.extend(["ARCHITECTURE.md", "CONTRIBUTING.md"].map(|page| root.join(page)));
    let mut unknown = Vec::new();
    for page in pages {
        let text = fs::read_to_string(&page).unwrap();
        for word in quoted(&text).flat_map(words) {
            if !known.contains(&word) {
                unknown.push(format!("{word} in {}", page.display()));
            }
        }
    }
    assert!(unknown.is_empty(), "not in the sources: {unknown:#?}");
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        match path.is_dir() {
            true => found.extend(files(&path)),
            false => found.push(path),
        }
    }
    found
}

/// Inline code spans, outside code blocks.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    let prose = text.split("```").step_by(2);
    prose.flat_map(|part| part.split('`').skip(1).step_by(2))
}

fn words(text: &str) -> BTreeSet<String> {
    let is_letter = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    text.split(|letter| !is_letter(letter))
        .filter(|word| word.len() >= MIN_LETTERS && !word.starts_with(|c: char| c.is_ascii_digit()))
        .map(str::to_ascii_lowercase)
        .collect()
}

#[test]
fn code_blocks_are_skipped() {
    let text = "a `One::two` b\n```sh\n`three`\n```\n`four.rs`";
    let found: Vec<&str> = quoted(text).collect();
    assert_eq!(found, ["One::two", "four.rs"]);
    let expected = ["four".to_owned()];
    assert!(words("a four 12345").into_iter().eq(expected));
}
