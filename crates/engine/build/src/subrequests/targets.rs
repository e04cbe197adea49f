//! `docker build --call=targets`: what can be built.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;

use super::answer::{Answer, Location, documents, table};
use crate::definition::Definition;

#[derive(Debug, Serialize)]
struct Document {
    targets: Vec<Target>,
    sources: [String; 1],
}

#[derive(Debug, Serialize)]
struct Target {
    #[serde(skip_serializing_if = "String::is_empty")]
    name: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    default: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    description: String,
    base: String,
    location: Location,
}

pub(super) fn targets(definition: &Definition) -> Answer {
    let file = &definition.file;
    let last = file.stages.len().saturating_sub(1);
    let targets = file
        .stages
        .iter()
        .enumerate()
        .map(|(number, stage)| Target {
            name: stage.name.clone(),
            default: number == last,
            description: file.comment_on(stage.lines.first, &stage.name).to_owned(),
            base: stage.base.clone(),
            location: Location::new(stage.lines),
        });
    let targets: Vec<Target> = targets.collect();
    let row = |target: &Target| {
        let name = match (target.name.as_str(), target.default) {
            ("", true) => "(default)".to_owned(),
            (name, true) => format!("{name} (default)"),
            (name, false) => name.to_owned(),
        };
        vec![name, target.description.clone()]
    };
    let rows: Vec<Vec<String>> = targets.iter().map(row).collect();
    let text = table(&["TARGET", "DESCRIPTION"], &rows);
    let sources = [STANDARD.encode(definition.text.as_bytes())];
    documents(&Document { targets, sources }, &text)
}
