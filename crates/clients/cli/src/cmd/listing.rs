//! Common parts of the commands for all kinds of objects: lists with filters, formats and `--quiet`,
//! removal and inspection of several objects.

use serde_json::Value;
use skep_client::{escape, filters, url};

use super::objects::{TemplateRules, each, inspect, text};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::output::{Format, Item, List, natural_cmp};

/// How objects of one kind are listed.
pub(super) struct Listing<'a> {
    /// The path of the request.
    pub(super) path: &'a str,
    /// The field of the answer with the objects. Empty if the answer is the list itself.
    pub(super) field: &'a str,
    /// The setting of `config.json` that gives the format.
    pub(super) setting: &'a str,
    pub(super) list: List<'a>,
    /// What `--quiet` prints of an object. The flag is `--no-trunc`.
    pub(super) quiet: fn(&Value, bool) -> String,
    /// The object's line. The flag is `--no-trunc`.
    pub(super) item: fn(&Value, bool) -> Item,
}

/// Asks for objects and brings them into the order of their names.
pub(super) async fn fetch(
    context: &Context,
    path: &str,
    field: &str,
    given: &[String],
) -> Result<Vec<Value>, CliError> {
    let query = filters(given)?;
    let answer = context
        .client
        .get(&url(path, &[("filters", &query)]))
        .await?;
    for warning in answer["Warnings"].as_array().into_iter().flatten() {
        context.warn(&format!(
            "WARNING: {}",
            warning.as_str().unwrap_or_default()
        ));
    }
    let all = if field.is_empty() {
        &answer
    } else {
        &answer[field]
    };
    let mut all: Vec<Value> = all.as_array().cloned().unwrap_or_default();
    all.sort_by(|a, b| natural_cmp(text(a, "/Name"), text(b, "/Name")));
    Ok(all)
}

/// The format of a list: that of `--format`, or the setting's in `config.json`.
pub(super) fn list_format<'a>(
    context: &'a Context,
    matches: &'a Matches,
    setting: &str,
) -> &'a str {
    match matches.text("format") {
        "" if !matches.flag("quiet") => context.setting(setting).unwrap_or_default(),
        format => format,
    }
}

/// `NOUN ls`.
pub(super) async fn list(
    context: &Context,
    matches: &Matches,
    listing: &Listing<'_>,
) -> Result<(), CliError> {
    let all = fetch(context, listing.path, listing.field, matches.list("filter")).await?;
    let full = matches.flag("no-trunc");
    let format = list_format(context, matches, listing.setting);
    if matches.flag("quiet") && matches!(format, "" | "table") {
        all.iter()
            .for_each(|one| println!("{}", (listing.quiet)(one, full)));
        return Ok(());
    }
    let items: Vec<Item> = all.iter().map(|one| (listing.item)(one, full)).collect();
    listing.list.print(&Format::read(format), &items)
}

/// `NOUN inspect`: each name below a path.
pub(super) async fn show(
    context: &Context,
    matches: &Matches,
    path: &str,
    query: &[(&str, &str)],
    shown: TemplateRules,
) -> Result<(), CliError> {
    inspect(matches.args(), matches.text("format"), shown, |name| {
        let path = url(&format!("{path}/{}", escape(name)), query);
        async move { context.client.get(&path).await }
    })
    .await
}

/// `NOUN rm`: each name below a path; the name is printed when it is gone.
pub(super) async fn remove(
    context: &Context,
    names: &[String],
    path: &str,
    query: &[(&str, &str)],
) -> Result<(), CliError> {
    each(names, |name| async move {
        let path = url(&format!("{path}/{}", escape(name)), query);
        context.client.delete(&path).await?;
        println!("{name}");
        Ok(())
    })
    .await
}
