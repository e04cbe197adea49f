//! A doc comment says something that the name below it does not: `/// Its id.` above `id` is noise.

use std::path::Path;
use std::process::Command;

/// A comment of at most this many words that begins with one of [`PRONOUNS`] adds nothing to the item's name.
const FEW_WORDS: usize = 5;
const PRONOUNS: [&str; 33] = [
    "all",
    "another",
    "any",
    "anything",
    "both",
    "each",
    "everything",
    "he",
    "her",
    "his",
    "how",
    "it",
    "its",
    "none",
    "nothing",
    "one",
    "others",
    "she",
    "some",
    "something",
    "that",
    "their",
    "them",
    "these",
    "they",
    "this",
    "those",
    "what",
    "when",
    "where",
    "which",
    "who",
    "why",
];

#[test]
fn doc_comments_say_something() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let listed = Command::new("git")
        .args(["ls-files", "*.rs"])
        .current_dir(root)
        .output()
        .unwrap();
    let listed = String::from_utf8(listed.stdout).unwrap();
    let mut files = 0;
    let mut empty = Vec::new();
    for file in listed.lines().filter(|file| !file.contains("/generated/")) {
        // Git still lists a file whose deletion is not staged.
        let Ok(text) = std::fs::read_to_string(root.join(file)) else {
            continue;
        };
        files += 1;
        let found = doc_comments(&text);
        let found = found.into_iter().filter(|(_, comment)| is_empty(comment));
        empty.extend(found.map(|(line, comment)| format!("{file}:{line}: {comment}")));
    }
    assert!(files > 100, "only {files} files were read");
    assert!(
        empty.is_empty(),
        "expand or remove these comments:\n{}",
        empty.join("\n")
    );
}

/// A file's doc comments, each joined into one line, with its first line number.
fn doc_comments(text: &str) -> Vec<(usize, String)> {
    let mut found: Vec<(usize, String)> = Vec::new();
    let mut is_inside = false;
    for (number, line) in text.lines().enumerate() {
        let comment = line.trim_start().strip_prefix("///").map(str::trim);
        match (comment, found.last_mut().filter(|_| is_inside)) {
            (Some(line), Some((_, comment))) => *comment = format!("{comment} {line}"),
            (Some(line), None) => found.push((number + 1, line.to_owned())),
            (None, _) => {}
        }
        is_inside = comment.is_some();
    }
    found
}

fn is_empty(comment: &str) -> bool {
    let first = comment
        .split(|letter: char| !letter.is_alphanumeric())
        .next();
    let first = first.unwrap_or_default().to_lowercase();
    let words = comment.split_whitespace().count();
    words <= FEW_WORDS && !comment.contains('`') && PRONOUNS.contains(&first.as_str())
}

#[test]
fn uninformative_comments_are_found() {
    let text =
        "/// Which.\na\n/// All of\n  /// them.\nb\n/// Its label: `a`.\n/// The id of a node.";
    let found = doc_comments(text).into_iter();
    let found: Vec<_> = found.filter(|(_, comment)| is_empty(comment)).collect();
    let expected = [(1, "Which.".to_owned()), (3, "All of them.".to_owned())];
    assert_eq!(found, expected);
}
