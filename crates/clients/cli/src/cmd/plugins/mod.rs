//! `plugin`: managed plugins, which are images of their own kind.

mod install;
mod transfer;

use serde_json::Value;
use skep_client::{escape, filters, url};

use super::listing;
use super::objects::{TemplateRules, inspect, text};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::{Arity, Command, Matches, command};
use crate::json::elements;
use crate::output::{Format, Item, List, Row, short_id, truncated};

pub(super) const COMMANDS: &[Command] = &[
    command(
        "plugin ls",
        &["plugin list"],
        "[OPTIONS]",
        "Show the installed plugins",
        Arity::None,
        "-f, --filter filter\n--format string\n--no-trunc\n-q, --quiet",
        |c, m| Box::pin(ls(c, m)),
    ),
    command(
        "plugin inspect",
        &[],
        "[OPTIONS] PLUGIN [PLUGIN...]",
        "Show the details of plugins",
        Arity::AtLeast(1),
        "-f, --format string",
        |c, m| Box::pin(show(c, m)),
    ),
    command(
        "plugin enable",
        &[],
        "[OPTIONS] PLUGIN",
        "Start a plugin",
        Arity::Exactly(1),
        "--timeout int=30",
        |c, m| Box::pin(enable_or_disable(c, m)),
    ),
    command(
        "plugin disable",
        &[],
        "[OPTIONS] PLUGIN",
        "Stop a plugin",
        Arity::Exactly(1),
        "-f, --force",
        |c, m| Box::pin(enable_or_disable(c, m)),
    ),
    command(
        "plugin install",
        &[],
        "[OPTIONS] PLUGIN [KEY=VALUE...]",
        "Pull a plugin and start it",
        Arity::AtLeast(1),
        "--alias string\n--disable\n--disable-content-trust bool=true\n--grant-all-permissions",
        |c, m| Box::pin(install::install(c, m)),
    ),
    command(
        "plugin upgrade",
        &[],
        "[OPTIONS] PLUGIN [REMOTE]",
        "Replace a plugin with another version",
        Arity::Between(1, 2),
        "--disable-content-trust bool=true\n--grant-all-permissions\n--skip-remote-check",
        |c, m| Box::pin(install::upgrade(c, m)),
    ),
    command(
        "plugin create",
        &[],
        "[OPTIONS] PLUGIN PLUGIN-DATA-DIR",
        "Make a plugin from a directory with config.json and rootfs/",
        Arity::Exactly(2),
        "--compress",
        |c, m| Box::pin(transfer::create(c, m)),
    ),
    command(
        "plugin push",
        &[],
        "[OPTIONS] PLUGIN[:TAG]",
        "Send a plugin to its registry",
        Arity::Exactly(1),
        "--disable-content-trust bool=true",
        |c, m| Box::pin(transfer::push(c, m)),
    ),
    command(
        "plugin set",
        &[],
        "PLUGIN KEY=VALUE [KEY=VALUE...]",
        "Configure a plugin",
        Arity::AtLeast(2),
        "",
        |c, m| Box::pin(set(c, m)),
    ),
    command(
        "plugin rm",
        &["plugin remove"],
        "[OPTIONS] PLUGIN [PLUGIN...]",
        "Uninstall plugins",
        Arity::AtLeast(1),
        "-f, --force",
        |c, m| Box::pin(rm(c, m)),
    ),
];

async fn ls(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let query = filters(matches.list("filter"))?;
    let found = context
        .client
        .get(&url("/plugins", &[("filters", &query)]))
        .await?;
    let full = matches.flag("no-trunc");
    let format = listing::list_format(context, matches, "pluginsFormat");
    let items: Vec<Item> = elements(&found).map(|plugin| item(plugin, full)).collect();
    if matches.flag("quiet") && matches!(format, "" | "table") {
        items
            .iter()
            .for_each(|item| println!("{}", item.text("ID")));
        return Ok(());
    }
    let list = List {
        kind: "*plugin.pluginContext",
        columns: &[
            ("ID", "ID"),
            ("NAME", "Name"),
            ("DESCRIPTION", "Description"),
            ("ENABLED", "Enabled"),
        ],
        heads: &[("PLUGIN REFERENCE", "PluginReference")],
        raw: &[],
    };
    list.print(&Format::read(format), &items)
}

fn item(plugin: &Value, full: bool) -> Item {
    let id = text(plugin, "/Id");
    let description = text(plugin, "/Config/Description").replace('\n', "");
    let row = Row::from([
        ("ID", if full { id.to_owned() } else { short_id(id) }),
        ("Name", text(plugin, "/Name").to_owned()),
        (
            "Description",
            if full {
                description
            } else {
                truncated(&description, 45)
            },
        ),
        (
            "PluginReference",
            text(plugin, "/PluginReference").to_owned(),
        ),
    ]);
    Item::new(row, &Value::Null).with("Enabled", plugin["Enabled"].clone())
}

async fn show(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let shown = TemplateRules::of_host(|_| "types.Plugin", true);
    inspect(
        matches.args(),
        matches.text("format"),
        shown,
        |name| async move {
            context
                .client
                .get(&format!("/plugins/{}/json", escape(name)))
                .await
        },
    )
    .await
}

/// `enable` and `disable`.
async fn enable_or_disable(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let (name, verb) = (
        matches.arg(0),
        matches.command.rsplit(' ').next().unwrap_or_default(),
    );
    let force = if matches.flag("force") { "1" } else { "" };
    let query = [("force", force), ("timeout", matches.text("timeout"))];
    let path = url(&format!("/plugins/{}/{verb}", escape(name)), &query);
    context.client.post_empty(&path).await?;
    println!("{name}");
    Ok(())
}

async fn set(context: &Context, matches: &Matches) -> Result<(), CliError> {
    change(context, matches.arg(0), &matches.args()[1..]).await
}

/// Sets `KEY=VALUE`s of a plugin.
async fn change(context: &Context, name: &str, settings: &[String]) -> Result<(), CliError> {
    let path = format!("/plugins/{}/set", escape(name));
    let body = Value::from(settings.to_vec());
    context.client.post(&path, &body).await.map(drop)
}

async fn rm(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let force = if matches.flag("force") { "1" } else { "" };
    listing::remove(context, matches.args(), "/plugins", &[("force", force)]).await
}
