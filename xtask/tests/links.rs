//! Links in the docs, and paths of docs in the code, point to existing files and headings.

use std::fs;
use std::path::{Path, PathBuf};

#[test]
fn links_of_pages_lead_to_files_and_headings() {
    let root = root();
    let mut pages = vec![
        root.join("README.md"),
        root.join("ARCHITECTURE.md"),
        root.join("CHANGELOG.md"),
        root.join("CONTRIBUTING.md"),
    ];
    find_files(&root.join("docs"), "md", &mut pages);
    let mut broken = Vec::new();
    for page in pages {
        let text = fs::read_to_string(&page).unwrap();
        for link in links(&text) {
            if !link.contains("://") && !target_exists(&page, link) {
                broken.push(format!("{link} in {}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "broken links: {broken:#?}");
}

#[test]
fn pages_named_in_the_code_exist() {
    let root = root();
    let mut sources = Vec::new();
    for dir in ["crates", "tests", "xtask"] {
        find_files(&root.join(dir), "rs", &mut sources);
    }
    let mut missing = Vec::new();
    for source in sources {
        let text = fs::read_to_string(&source).unwrap();
        for page in named_pages(&text) {
            if !root.join(page).exists() {
                missing.push(format!("{page} in {}", source.display()));
            }
        }
    }
    assert!(missing.is_empty(), "no such pages: {missing:#?}");
}

/// Whether the link's file and heading exist.
fn target_exists(page: &Path, link: &str) -> bool {
    let (path, heading) = link.split_once('#').unwrap_or((link, ""));
    let target = match path {
        "" => page.to_owned(),
        path => page.parent().unwrap().join(path),
    };
    if heading.is_empty() {
        return target.exists();
    }
    let text = fs::read_to_string(target).unwrap_or_default();
    let mut headings = text.lines().filter(|line| line.starts_with('#'));
    headings.any(|line| anchor(line) == heading)
}

/// The anchor that GitHub generates for a heading.
fn anchor(heading: &str) -> String {
    let text = heading.trim_start_matches('#').trim().to_lowercase();
    text.chars()
        .filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter))
        .map(|letter| if letter == ' ' { '-' } else { letter })
        .collect()
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

fn find_files(dir: &Path, extension: &str, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            find_files(&path, extension, found);
        } else if path.extension().is_some_and(|ext| ext == extension) {
            found.push(path);
        }
    }
}

/// Link targets outside code blocks.
fn links(text: &str) -> Vec<&str> {
    let mut is_code = false;
    let mut found = Vec::new();
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            is_code = !is_code;
        } else if !is_code {
            let targets = line.split("](").skip(1);
            found.extend(targets.filter_map(|rest| rest.split(')').next()));
        }
    }
    found
}

/// Paths of pages relative to the repository. Those after a `/` are parts of URLs, and are skipped.
fn named_pages(text: &str) -> Vec<&str> {
    let is_path = |c: char| c.is_ascii_alphanumeric() || "/-._".contains(c);
    text.match_indices("docs/")
        .filter(|(at, _)| !text[..*at].ends_with('/'))
        .filter_map(|(at, _)| text[at..].split(|c: char| !is_path(c)).next())
        .map(|path| path.trim_end_matches('.'))
        .filter(|path| path.ends_with(".md"))
        .collect()
}
