//! Only `skep-web` creates reqwest clients and decides about redirects, so that credentials go only to their origin.

use std::path::Path;
use std::process::Command;

const CONSTRUCTORS: [&str; 3] = ["Client::", "ClientBuilder::", "get("];

/// Whether a file creates a client, or sets the redirect policy of one.
fn creates_client(text: &str) -> bool {
    let imports_client = text
        .split(';')
        .filter_map(|statement| statement.split_once("use reqwest::"))
        .any(|(_, names)| names.contains("Client"));
    let is_in_path = |character: char| character.is_alphanumeric() || "_:(".contains(character);
    let is_constructor = |path: &str| CONSTRUCTORS.iter().any(|name| path.starts_with(name));
    let mut paths = text
        .split(|character| !is_in_path(character))
        .flat_map(|call| call.split_inclusive('('));
    text.contains("redirect::Policy")
        || paths.any(|path| match path.strip_prefix("reqwest::") {
            Some(rest) => is_constructor(rest),
            None => imports_client && path != "get(" && is_constructor(path),
        })
}

#[test]
fn http_clients_begin_with_the_builder_of_skep_web() {
    assert!(creates_client("Some(reqwest::Client::new())"));
    assert!(creates_client("use reqwest::{Client}; Client::builder()"));
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut git = Command::new("git");
    git.args(["grep", "-l", "reqwest", "crates/*.rs", ":!crates/base/web"]);
    let listed = git.current_dir(&root).output().expect("git runs");
    let listed = String::from_utf8_lossy(&listed.stdout).into_owned();
    assert!(listed.lines().count() > 10, "{listed}");
    let read = |file: &str| std::fs::read_to_string(root.join(file)).unwrap();
    let found: Vec<&str> = listed
        .lines()
        .filter(|file| creates_client(&read(file)))
        .collect();
    assert!(
        found.is_empty(),
        "use skep_web::builder, and skep_web::send to follow redirects: {found:#?}"
    );
}
