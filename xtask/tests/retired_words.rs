//! Code, messages and docs use the field's standard terms, not the private words that they replaced.

use std::fs;
use std::path::Path;

/// Each with what to write instead. Parts of identifiers count as words, and so do plurals.
const RETIRED: &[(&str, &str)] = &[
    ("front door", "reverse proxy"),
    ("served by name", "routed by domain"),
    ("with copies", "replicated"),
    ("loan", "lease"),
    ("lender", "standby"),
    ("ledger", "replica set"),
    ("wish", "policy, request"),
    ("patience", "timeout"),
    ("deed", "audit event"),
    ("people", "users"),
    ("person", "user"),
    ("keeper", "reconciler, supervisor"),
    ("teller", "sender"),
    ("mend", "fix, repair"),
    ("anew", "again"),
    ("lies on", "is stored on"),
    ("lie on", "are stored on"),
    ("is told", "receives, is notified"),
    ("are told", "receive, are notified"),
];

/// Names that a release has offered, stored or sent. They stay.
const RELEASED: &[&str] = &[
    "front-door",
    // The dashboard's route, JSON keys, and names of configs.
    "/people",
    " people\"",
    "\"people\"",
    "session.people",
    "\"person\"",
    "}person-",
    "skep-dashboard-person",
    "Skep-Dashboard-Person",
    // The gRPC service of replicated volumes, and fields of their state.
    "CopiesServer",
    "\"ledger\"",
    "\"lender\"",
    "\"loan\"",
];

/// Folders and files with data that Docker or an earlier release wrote, and this file.
const RECORDED: &[&str] = &[
    "golden",
    "recorded",
    "released",
    "transcripts",
    "retired_words.rs",
];

/// The words of a line in lower case, each between spaces. `maxPatience` and `MAX_PATIENCE` are two words.
fn words(line: &str) -> String {
    let line = RELEASED
        .iter()
        .fold(line.to_owned(), |line, name| line.replace(name, " . "));
    let mut words = String::from(" ");
    let mut previous = ' ';
    for letter in line.chars().chain([' ']) {
        let ends_word =
            !letter.is_alphanumeric() || previous.is_lowercase() && letter.is_uppercase();
        if ends_word && !words.ends_with(' ') {
            words.push(' ');
        }
        if letter.is_alphanumeric() {
            words.push(letter.to_ascii_lowercase());
        } else if !" _-".contains(letter) {
            // A phrase does not continue over punctuation.
            words.push_str(". ");
        }
        previous = letter;
    }
    words
}

fn retired_in(line: &str) -> Option<&'static (&'static str, &'static str)> {
    let words = words(line);
    RETIRED.iter().find(|(word, _)| {
        words.match_indices(word).any(|(at, _)| {
            let ending = words[at + word.len()..].split(' ').next();
            words[..at].ends_with(' ') && matches!(ending, Some("" | "s" | "es" | "ed"))
        })
    })
}

#[test]
fn no_file_has_a_retired_word() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let tops = "crates docs packaging tests xtask README.md ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md SECURITY.md";
    let mut paths: Vec<_> = tops.split(' ').map(|it| root.join(it)).collect();
    let mut found = Vec::new();
    while let Some(path) = paths.pop() {
        let name = path.file_name().unwrap().to_str().unwrap();
        let kind = path.extension().and_then(|it| it.to_str());
        if RECORDED.contains(&name) {
            continue;
        }
        if path.is_dir() {
            paths.extend(fs::read_dir(&path).unwrap().map(|it| it.unwrap().path()));
        } else if let Some("rs" | "js" | "md" | "proto" | "toml" | "html" | "txt") = kind {
            let text = String::from_utf8_lossy(&fs::read(&path).unwrap()).into_owned();
            for (number, line) in [name].into_iter().chain(text.lines()).enumerate() {
                if let Some((word, instead)) = retired_in(line) {
                    let file = path.strip_prefix(root).unwrap().display();
                    found.push(format!("{file}:{number}: for {word:?} write {instead:?}"));
                }
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn words_are_found_in_identifiers_but_not_in_other_words_or_released_names() {
    for line in [
        "const JOIN_PATIENCE",
        "FrontDoor::new",
        "the loans end",
        "allPeople",
    ] {
        assert!(retired_in(line).is_some(), "{line}");
    }
    for line in [
        "recommend",
        "personality",
        "it relies on",
        "skep front-door",
        "GET /people",
    ] {
        assert_eq!(retired_in(line), None, "{line}");
    }
}
