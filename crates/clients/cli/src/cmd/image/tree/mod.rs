//! `image ls --tree`: images with the platforms they are there for, in Docker's columns.

mod render;

use std::io::IsTerminal as _;

use serde_json::Value;

use self::render::render;
use crate::cmd::objects::text;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::json::elements;
use crate::output::short_id;

/// Refuses flags that a tree cannot follow.
pub(super) fn check(matches: &Matches) -> Result<(), CliError> {
    let others = [
        ("quiet", "quiet"),
        ("no-trunc", "no-trunc"),
        ("digests", "show-digest"),
        ("format", "format"),
    ];
    match others.iter().find(|(flag, _)| matches.given(flag)) {
        Some((_, shown)) => Err(CliError::new(format!(
            "--{shown} is not yet supported with --tree"
        ))),
        None => Ok(()),
    }
}

/// An image, or one of its platforms.
struct TreeLine {
    names: Vec<String>,
    id: String,
    size: f64,
    content: f64,
    is_used: bool,
    is_dim: bool,
}

pub(super) fn print(images: &Value, matches: &Matches) {
    let shows_all = matches.flag("all")
        || matches
            .list("filter")
            .iter()
            .any(|f| f.starts_with("dangling"));
    let has_name = |image: &&Value| {
        shows_all || !list(image, "RepoTags").is_empty() || !list(image, "RepoDigests").is_empty()
    };
    let mut images: Vec<&Value> = elements(images).filter(has_name).collect();
    images.sort_by_key(|image| -image["Created"].as_i64().unwrap_or(0));
    let groups: Vec<Vec<TreeLine>> = images.into_iter().map(lines_of_image).collect();
    let is_terminal = std::io::stdout().is_terminal();
    print!("{}", render(&groups, terminal_width(), is_terminal));
}

fn terminal_width() -> usize {
    let size = rustix::termios::tcgetwinsize(std::io::stdout());
    let columns = size.map_or(0, |size| usize::from(size.ws_col));
    match columns {
        0 => 80,
        columns => columns.max(20),
    }
}

fn list<'a>(image: &'a Value, field: &str) -> Vec<&'a str> {
    let names = elements(&image[field]);
    names.filter_map(Value::as_str).collect()
}

fn lines_of_image(image: &Value) -> Vec<TreeLine> {
    let mut names: Vec<String> = list(image, "RepoTags")
        .into_iter()
        .map(str::to_owned)
        .collect();
    names.sort_by(|a, b| b.cmp(a));
    let is_dim = names.is_empty();
    if is_dim {
        names.push("<untagged>".to_owned());
    }
    let mut platforms: Vec<TreeLine> = elements(&image["Manifests"])
        .filter(|manifest| text(manifest, "/Kind") == "image")
        .map(line_of_platform)
        .collect();
    let last = platforms.len().saturating_sub(1);
    for (number, line) in platforms.iter_mut().enumerate() {
        let branch = if number == last { "└─" } else { "├─" };
        line.names[0] = format!("{branch} {}", line.names[0]);
    }
    let own = TreeLine {
        names,
        id: short_id(text(image, "/Id")),
        size: image["Size"].as_f64().unwrap_or(0.0),
        content: platforms.iter().fold(0.0, |sum, line| sum + line.content),
        is_used: image["Containers"].as_i64().unwrap_or(0) > 0
            || platforms.iter().any(|line| line.is_used),
        is_dim,
    };
    std::iter::once(own).chain(platforms).collect()
}

fn line_of_platform(manifest: &Value) -> TreeLine {
    let of = &manifest["ImageData"]["Platform"];
    let parts = ["os", "architecture", "variant"].map(|key| of[key].as_str().unwrap_or_default());
    let parts: Vec<&str> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    let users = manifest["ImageData"]["Containers"].as_array();
    TreeLine {
        names: vec![parts.join("/")],
        id: short_id(text(manifest, "/ID")),
        size: manifest["Size"]["Total"].as_f64().unwrap_or(0.0),
        content: manifest["Size"]["Content"].as_f64().unwrap_or(0.0),
        is_used: users.is_some_and(|users| !users.is_empty()),
        is_dim: manifest["Available"] != true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn platforms_stand_below_their_image() {
        let image = json!({
            "Id": "sha256:aaaaaaaaaaaaaaaa", "RepoTags": ["web:1", "web:latest"], "Size": 12e6,
            "Manifests": [
                {"ID": "sha256:bbbbbbbbbbbbbbbb", "Kind": "image", "Available": true,
                 "Size": {"Total": 12e6, "Content": 3e6},
                 "ImageData": {"Platform": {"os": "linux", "architecture": "amd64"}, "Containers": ["x"]}},
            ],
        });
        let shown = render(&[lines_of_image(&image)], 80, false);
        let lines: Vec<&str> = shown.lines().skip(4).collect();
        assert_eq!(
            lines,
            [
                "web:latest",
                "web:1                aaaaaaaaaaaa         12MB            3MB   U    ",
                "└─ linux/amd64       bbbbbbbbbbbb         12MB            3MB   U    ",
                "",
            ]
        );
        assert!(!render(&[lines_of_image(&image)], 60, false).contains("EXTRA"));
    }
}
