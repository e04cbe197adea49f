//! `image history`.

use serde_json::Value;
use skep_client::url;

use super::list::path_of;
use crate::cmd::container::age;
use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::json::elements;
use crate::opts::platform_json;
use crate::output::{Format, Item, List, Row, bytes_decimal_to, short_id, truncated};

pub(super) async fn history(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let path = format!("/images/{}/history", path_of(matches.arg(0)));
    let platform = platform_json(matches.text("platform"))?;
    let path = url(&path, &[("platform", &platform)]);
    let layers = context.client.get(&path).await?;
    let (full, human) = (matches.flag("no-trunc"), matches.flag("human"));
    let items: Vec<Item> = elements(&layers)
        .map(|layer| layer_item(layer, full, human))
        .collect();
    let format = matches.text("format");
    if matches.flag("quiet") && matches!(format, "" | "table") {
        items
            .iter()
            .for_each(|item| println!("{}", item.text("ID")));
        return Ok(());
    }
    let list = List {
        kind: "*image.historyContext",
        columns: &[
            ("IMAGE", "ID"),
            ("CREATED", if human { "CreatedSince" } else { "CreatedAt" }),
            ("CREATED BY", "CreatedBy"),
            ("SIZE", "Size"),
            ("COMMENT", "Comment"),
        ],
        heads: &[("CREATED", "CreatedSince"), ("CREATED AT", "CreatedAt")],
        raw: &[],
    };
    list.print(&Format::read(format), &items)
}

fn layer_item(layer: &Value, full: bool, human: bool) -> Item {
    let id = text(layer, "/Id");
    let created = layer["Created"].as_i64().unwrap_or(0);
    let by = text(layer, "/CreatedBy").replace('\t', " ");
    let size = layer["Size"].as_f64().unwrap_or(0.0);
    let at = time::OffsetDateTime::from_unix_timestamp(created)
        .ok()
        .and_then(|then| {
            then.format(&time::format_description::well_known::Rfc3339)
                .ok()
        })
        .unwrap_or_default();
    let row = Row::from([
        ("ID", if full { id.to_owned() } else { short_id(id) }),
        (
            "CreatedSince",
            if human {
                format!("{} ago", age(created))
            } else {
                at.clone()
            },
        ),
        ("CreatedAt", at),
        ("CreatedBy", if full { by } else { truncated(&by, 45) }),
        (
            "Size",
            if human {
                bytes_decimal_to(size, 3)
            } else {
                format!("{size:.0}")
            },
        ),
        ("Comment", text(layer, "/Comment").to_owned()),
    ]);
    Item::new(row, &Value::Null)
}
