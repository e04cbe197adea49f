//! `secret ls` and `config ls`.

use serde_json::Value;
use skep_client::{filters, url};

use super::ObjectKind;
use crate::cmd::objects::{label_text, text};
use crate::cmd::versions;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::output::{Format, Item, List, Row, ago, natural_cmp};

pub(super) async fn ls(
    context: &Context,
    matches: &Matches,
    kind: &ObjectKind,
) -> Result<(), CliError> {
    let query = filters(matches.list("filter"))?;
    let found = context
        .client
        .get(&url(kind.path, &[("filters", &query)]))
        .await?;
    let mut found: Vec<Value> = found.as_array().cloned().unwrap_or_default();
    found.sort_by(|a, b| {
        natural_cmp(versions::versionless_name(a), versions::versionless_name(b))
            .then_with(|| versions::number(b).cmp(&versions::number(a)))
    });
    let every = matches.flag("versions");
    if !every {
        // The versions of a name are sorted, the newest first.
        found.dedup_by(|a, b| versions::versionless_name(a) == versions::versionless_name(b));
    }
    let format = matches.text("format");
    if matches.flag("quiet") && format.is_empty() {
        for object in &found {
            println!("{}", text(object, "/ID"));
        }
        return Ok(());
    }
    let format = if format.is_empty() {
        context.setting(kind.format_setting).unwrap_or_default()
    } else {
        format
    };
    let mut columns = vec![
        ("ID", "ID"),
        ("NAME", "Name"),
        ("CREATED", "CreatedAt"),
        ("UPDATED", "UpdatedAt"),
    ];
    if kind.name == "secret" {
        columns.insert(2, ("DRIVER", "Driver"));
    }
    if every {
        columns.insert(2, ("VERSION", "Version"));
    }
    let mut rows: Vec<Row> = found.iter().map(|object| row(object, every)).collect();
    // Only secrets have drivers.
    if kind.name != "secret" {
        rows.iter_mut()
            .for_each(|row| drop(row.shift_remove("Driver")));
    }
    let type_name = format!("*{0}.{0}Context", kind.name);
    let labels = |object: &Value| object["Spec"]["Labels"].clone();
    let items = rows.into_iter().zip(&found);
    let items: Vec<Item> = items
        .map(|(row, object)| Item::new(row, &labels(object)))
        .collect();
    let list = List {
        kind: &type_name,
        columns: &columns,
        heads: &[],
        raw: &[],
    };
    list.print(&Format::read(format), &items)
}

fn row(object: &Value, every: bool) -> Row {
    let mut row = Row::from([
        ("ID", text(object, "/ID").to_owned()),
        ("Name", versions::versionless_name(object).to_owned()),
        ("Driver", text(object, "/Spec/Driver/Name").to_owned()),
        ("CreatedAt", ago(text(object, "/CreatedAt"))),
        ("UpdatedAt", ago(text(object, "/UpdatedAt"))),
        ("Labels", label_text(&object["Spec"]["Labels"])),
    ]);
    if every {
        row.insert("Version", versions::number(object).to_string());
    }
    row
}
