//! Every log field and span is listed in docs/internals/logging.md, with one spelling.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

const MACROS: [&str; 12] = [
    "error!(",
    "warn!(",
    "info!(",
    "debug!(",
    "trace!(",
    "event!(",
    "span!(",
    "error_span!(",
    "warn_span!(",
    "info_span!(",
    "debug_span!(",
    "trace_span!(",
];

#[test]
fn every_field_of_the_log_is_on_its_page() {
    compare("Fields", fields);
}

#[test]
fn every_span_of_the_log_is_on_its_page() {
    compare("Spans", spans);
}

/// Compares the names in the code with those in the table of a section of the page.
fn compare(section: &str, names_in: fn(&str) -> Vec<String>) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let page = fs::read_to_string(root.join("docs/internals/logging.md")).unwrap();
    let heading = format!("\n## {section}\n");
    let (_, section) = page.split_once(&heading).unwrap();
    let section = section.split("\n## ").next().unwrap();
    let names: Vec<&str> = section
        .lines()
        .filter(|line| line.starts_with("| `"))
        .flat_map(|line| line.split('|').nth(1).unwrap_or_default().split(", "))
        .map(|name| name.trim().trim_matches('`'))
        .collect();
    let listed: BTreeSet<&str> = names.iter().copied().collect();
    assert_eq!(listed.len(), names.len(), "a name is on the page twice");
    let mut used = BTreeSet::new();
    let mut missing = Vec::new();
    for krate in crate::support::crates() {
        read_sources(&krate.join("src"), &mut |path, text| {
            for name in names_in(text) {
                if !listed.contains(name.as_str()) {
                    missing.push(format!("{} in {}", name, path.display()));
                }
                used.insert(name);
            }
        });
    }
    assert!(missing.is_empty(), "not on the page: {missing:#?}");
    let unused: Vec<_> = listed
        .iter()
        .filter(|name| !used.contains(**name))
        .collect();
    assert!(
        unused.is_empty(),
        "on the page, and used nowhere: {unused:?}"
    );
}

/// Calls `found` for each source file, except tests.
fn read_sources(dir: &Path, found: &mut impl FnMut(&Path, &str)) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.file_stem().is_some_and(|name| name == "tests") {
            continue;
        }
        if path.is_dir() {
            read_sources(&path, found);
        } else if path.extension().is_some_and(|ext| ext == "rs") {
            found(&path, &fs::read_to_string(&path).unwrap());
        }
    }
}

/// The names of the fields in all calls of the log's macros.
fn fields(text: &str) -> Vec<String> {
    let calls = MACROS.iter().flat_map(|name| calls_of(name, text));
    let arguments = calls.flatten();
    arguments.filter_map(|argument| field(&argument)).collect()
}

/// The names of all spans.
fn spans(text: &str) -> Vec<String> {
    let macros = MACROS.iter().filter(|name| name.ends_with("span!("));
    let calls = macros.flat_map(|name| calls_of(name, text));
    let is_name = |argument: &String| argument.trim().starts_with('"');
    let names = calls.filter_map(|arguments| arguments.into_iter().find(is_name));
    names
        .map(|name| name.trim().trim_matches('"').to_owned())
        .collect()
}

/// The arguments of each call of a macro.
fn calls_of<'a>(name: &'a str, text: &'a str) -> impl Iterator<Item = Vec<String>> + 'a {
    let is_letter = |c: char| c.is_alphanumeric() || c == '_';
    let matches = text.match_indices(name);
    let matches = matches.filter(move |(at, _)| !text[..*at].ends_with(is_letter));
    matches.map(|(at, _)| arguments(&text[at + name.len()..]))
}

/// The arguments of a call, given the text after its opening parenthesis.
fn arguments(text: &str) -> Vec<String> {
    let (mut all, mut current, mut depth, mut is_quoted) = (Vec::new(), String::new(), 0, false);
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' if is_quoted => {
                current.push(c);
                current.extend(chars.next());
                continue;
            }
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '/' if chars.as_str().starts_with('/') => {
                // A comment may have commas.
                chars.by_ref().find(|c| *c == '\n');
                continue;
            }
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' if depth == 0 => break,
            ')' | ']' | '}' => depth -= 1,
            ',' if depth == 0 => {
                all.push(std::mem::take(&mut current));
                continue;
            }
            _ => {}
        }
        current.push(c);
    }
    all.push(current);
    all
}

/// The field name in `node.id = …`, `%error` or `?delay`. None for a message.
fn field(argument: &str) -> Option<String> {
    let argument = argument.trim();
    let start = argument.trim_start_matches(['%', '?']);
    let name: String = start
        .chars()
        .take_while(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "._".contains(*c))
        .collect();
    // `target: "…"` is a macro option, not a field.
    let is_directive = start[name.len()..].starts_with(':');
    (!name.is_empty() && !is_directive).then_some(name)
}

#[test]
fn fields_are_distinguished_from_messages() {
    let text = r#"warn!(target: "x", %error, // a, b
        node.id = %node(a, b), "cannot, so \"far\"", ); span!(?delay)"#;
    assert_eq!(fields(text), ["error", "node.id", "delay"]);
    assert_eq!(
        spans(r#"info_span!(parent: None, "task", task.id = id)"#),
        ["task"]
    );
}
