//! `docker build --call=outline`: what the target can be given.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;

use super::answer::{Answer, Location, documents, table};
use crate::definition::Definition;
use crate::plan::Parameter;
use crate::prepare::Prepared;

#[derive(Debug, Serialize)]
struct Document {
    #[serde(skip_serializing_if = "String::is_empty")]
    name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    description: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    args: Vec<Argument>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    secrets: Vec<MountedParameter>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ssh: Vec<MountedParameter>,
    sources: [String; 1],
}

#[derive(Debug, Serialize)]
struct Argument {
    name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    description: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    location: Location,
}

#[derive(Debug, Serialize)]
struct MountedParameter {
    name: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    required: bool,
    location: Location,
}

pub(super) fn outline(prepared: &Prepared) -> Answer {
    let (definition, outline) = (&prepared.definition, &prepared.plan.outline);
    let file = &definition.file;
    let stage = file.stages.get(outline.stage);
    let name = stage.map_or("", |stage| stage.name.as_str());
    let about = stage.map_or("", |stage| file.comment_on(stage.lines.first, name));
    let mut arguments: Vec<&Parameter> = outline.arguments.values().collect();
    arguments.sort_by_key(|argument| argument.lines);
    let rows: Vec<Vec<String>> = arguments
        .iter()
        .map(|argument| {
            let value = argument.value.clone().unwrap_or_default();
            vec![
                argument.name.clone(),
                value,
                description(definition, argument),
            ]
        })
        .collect();
    let text = match rows.is_empty() {
        true => String::new(),
        false => table(&["BUILD ARG", "VALUE", "DESCRIPTION"], &rows),
    };
    let arguments = arguments.into_iter().map(|argument| Argument {
        name: argument.name.clone(),
        description: description(definition, argument),
        value: argument.value.clone(),
        location: Location::new(argument.lines),
    });
    let mounts = |parameters: &[Parameter]| {
        let mount = |parameter: &Parameter| MountedParameter {
            name: parameter.name.clone(),
            required: parameter.is_required,
            location: Location::new(parameter.lines),
        };
        parameters.iter().map(mount).collect()
    };
    let document = Document {
        name: name.to_owned(),
        description: about.to_owned(),
        args: arguments.collect(),
        secrets: mounts(&outline.secrets),
        ssh: mounts(&outline.agents),
        sources: [STANDARD.encode(definition.text.as_bytes())],
    };
    documents(&document, &text)
}

fn description(definition: &Definition, parameter: &Parameter) -> String {
    let about = definition
        .file
        .comment_on(parameter.lines.first, &parameter.name);
    about.to_owned()
}
