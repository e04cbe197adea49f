//! Turns a converted file into what is deployed: applies the rules of a Compose project, and asks the leader for the stack's record.

mod archive;
mod copy;
mod data_labels;
mod defaults;
mod draft;
mod guards;
mod ignored;
mod in_place;
mod local_services;
mod packing;
mod specs;

use std::path::PathBuf;

use serde_json::Value;
use skep_objects::api::node::Node;
use skep_objects::problems::list;
use skep_objects::stack::{self, Dialect, Files};

pub(super) use self::archive::{LargeFiles, digest_of, remove_unused_images};
use self::draft::Draft;
use super::record;
use crate::cmd::typed::get;
use crate::compose::Stack;
use crate::context::Context;
use crate::error::CliError;

pub(super) struct Request<'a> {
    pub name: &'a str,
    pub dialect: Dialect,
    /// The stack's current services.
    pub running: &'a [Value],
    pub files: Option<Files>,
    pub stack_file: Option<PathBuf>,
    /// The stack files as they are written.
    pub source: &'a str,
    /// Whether the leader is asked for the stack's record.
    pub surveys: bool,
}

pub(super) struct Prepared {
    /// `None` if the managers keep none.
    pub record: Option<stack::Stack>,
    /// What has to be uploaded before the services are deployed.
    pub large_files: Vec<LargeFiles>,
    pub notices: Vec<String>,
    pub warnings: Vec<String>,
}

pub(super) async fn prepare(
    context: &Context,
    request: Request<'_>,
    stack: &mut Stack,
) -> Result<Prepared, CliError> {
    let mut draft = Draft::new(request.name, request.dialect, stack, request.running)?;
    if !request.dialect.is_project() {
        if request.files.is_some() {
            return Err(CliError::new(format!(
                "--files needs a Compose project, and stack {} is in Docker's format: add --dialect compose",
                request.name
            )));
        }
        guards::check_other_stacks(context, &mut draft).await?;
        let record = survey(context, &request, &mut draft, stack).await?;
        return Ok(prepared(draft, record, Vec::new()));
    }
    let nodes: Vec<Node> = get(&context.client, "/nodes").await?;
    defaults::apply(&mut draft, &stack.added_aliases, &nodes)?;
    draft.add_absolute_paths();
    draft.add_paths_of_pwd(request.source);
    let record = survey(context, &request, &mut draft, stack).await?;
    let mut large_files = Vec::new();
    match record.as_ref().and_then(|record| record.directory.as_ref()) {
        Some(directory) if directory.files == Files::Copy => {
            large_files = copy::apply(context, &mut draft, directory).await?;
        }
        directory => {
            let local =
                local_services::find(context, &draft, request.running, directory, nodes.len())
                    .await?;
            in_place::add_files(&mut draft, record.as_ref(), nodes.len(), &local)?;
            if let Some(directory) = directory {
                in_place::use_directory(&mut draft, directory);
            }
            guards::check_other_stacks(context, &mut draft).await?;
        }
    }
    // With the flag, the leader has checked that no data is left behind.
    if request.files.is_none() || record.is_none() {
        guards::refuse_moved(&draft)?;
    }
    data_labels::add(context, &mut draft, &stack.volumes, record.is_some()).await?;
    draft.finish(stack);
    Ok(prepared(draft, record, large_files))
}

async fn survey(
    context: &Context,
    request: &Request<'_>,
    draft: &mut Draft,
    stack: &Stack,
) -> Result<Option<stack::Stack>, CliError> {
    if !request.surveys {
        return Ok(None);
    }
    let asked = stack::SurveyRequest {
        files: request.files,
        stack_file: request.stack_file.clone(),
        ..draft.survey_request()
    };
    let Some(mut survey) = record::survey(context, request.name, &asked).await? else {
        return Ok(None);
    };
    refuse_forgotten(&survey.stack, stack)?;
    survey.stack.variables.clone_from(&stack.filled_variables);
    draft.notices.extend(survey.notices);
    let warnings = survey.warnings.iter();
    draft
        .warnings
        .extend(warnings.map(|warning| format!("WARNING: {warning}")));
    Ok(Some(survey.stack))
}

/// A forgotten `.env` would empty passwords and paths.
fn refuse_forgotten(record: &stack::Stack, stack: &Stack) -> Result<(), CliError> {
    let forgotten = Vec::from_iter(record.variables.intersection(&stack.unset_variables));
    let Some(first) = forgotten.first() else {
        return Ok(());
    };
    Err(CliError::new(format!(
        "these variables had a value in the last deployment of stack {}, and are not set: {}. \
         Set them, or allow an empty value by writing ${{{first}:-}}",
        record.name,
        list(forgotten.iter().map(|name| name.as_str()))
    )))
}

fn prepared(draft: Draft, record: Option<stack::Stack>, large_files: Vec<LargeFiles>) -> Prepared {
    Prepared {
        record,
        large_files,
        notices: draft.notices,
        warnings: draft.warnings,
    }
}

#[cfg(test)]
mod data_label_tests;
#[cfg(test)]
mod tests;
