//! `network`: networks of this host and of the swarm.

mod create;

use serde_json::{Value, json};
use skep_client::escape;

use self::create::create;
use super::listing::{self, Listing};
use super::objects::{TemplateRules, confirm, each, label_text, text};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::{Arity, Command, Matches, command};
use crate::opts::{endpoint_settings, pairs_to_object};
use crate::output::{Item, List, Row, local_text, short_id};

const COLUMNS: [(&str, &str); 4] = [
    ("NETWORK ID", "ID"),
    ("NAME", "Name"),
    ("DRIVER", "Driver"),
    ("SCOPE", "Scope"),
];

const CREATE: &str = "
--attachable @1.25
--aux-address map
--config-from string @1.30
--config-only @1.30
-d, --driver string=bridge
--gateway strings
--ingress @1.29
--internal
--ip-range strings
--ipam-driver string=default
--ipam-opt map
--ipv4
--ipv6
--label list
-o, --opt map
--scope string @1.30
--subnet strings";

pub(super) const COMMANDS: &[Command] = &[
    command(
        "network create",
        &[],
        "[OPTIONS] NETWORK",
        "Set up a new network",
        Arity::Exactly(1),
        CREATE,
        |c, m| Box::pin(create(c, m)),
    ),
    command(
        "network ls",
        &["network list"],
        "[OPTIONS]",
        "Show the networks",
        Arity::None,
        "-f, --filter filter\n--format string\n--no-trunc\n-q, --quiet",
        |c, m| Box::pin(ls(c, m)),
    ),
    command(
        "network inspect",
        &[],
        "[OPTIONS] NETWORK [NETWORK...]",
        "Show the details of networks",
        Arity::AtLeast(1),
        "-f, --format string\n-v, --verbose @1.28",
        |c, m| Box::pin(show(c, m)),
    ),
    command(
        "network rm",
        &["network remove"],
        "NETWORK [NETWORK...]",
        "Delete networks",
        Arity::AtLeast(1),
        "-f, --force",
        |c, m| Box::pin(rm(c, m)),
    ),
    command(
        "network prune",
        &[],
        "[OPTIONS]",
        "Delete the networks that nothing uses",
        Arity::None,
        "--filter filter\n-f, --force",
        |c, m| Box::pin(super::prune::networks(c, m)),
    ),
    command(
        "network connect",
        &[],
        "[OPTIONS] NETWORK CONTAINER",
        "Give a container an interface on a network",
        Arity::Exactly(2),
        "--alias strings\n--driver-opt strings\n--gw-priority int @1.48\n--ip string\n--ip6 string\n--link list\n--link-local-ip strings",
        |c, m| Box::pin(connect(c, m)),
    ),
    command(
        "network disconnect",
        &[],
        "[OPTIONS] NETWORK CONTAINER",
        "Take a container off a network",
        Arity::Exactly(2),
        "-f, --force",
        |c, m| Box::pin(disconnect(c, m)),
    ),
];

const LISTING: Listing<'_> = Listing {
    path: "/networks",
    field: "",
    setting: "networksFormat",
    list: List {
        kind: "*network.networkContext",
        columns: &COLUMNS,
        heads: &[
            ("CREATED AT", "CreatedAt"),
            ("IPV4", "IPv4"),
            ("IPV6", "IPv6"),
        ],
        raw: &[
            ("network_id", "ID"),
            ("name", "Name"),
            ("driver", "Driver"),
            ("scope", "Scope"),
        ],
    },
    quiet: id_of,
    item,
};

fn id_of(network: &Value, full: bool) -> String {
    let id = text(network, "/Id");
    if full { id.to_owned() } else { short_id(id) }
}

fn item(network: &Value, full: bool) -> Item {
    let row = Row::from([
        ("ID", id_of(network, full)),
        ("Name", text(network, "/Name").to_owned()),
        ("Driver", text(network, "/Driver").to_owned()),
        ("Scope", text(network, "/Scope").to_owned()),
        ("IPv4", (network["EnableIPv4"] == true).to_string()),
        ("IPv6", (network["EnableIPv6"] == true).to_string()),
        ("Internal", (network["Internal"] == true).to_string()),
        ("Labels", label_text(&network["Labels"])),
        ("CreatedAt", local_text(text(network, "/Created"))),
    ]);
    Item::new(row, &network["Labels"])
}

async fn ls(context: &Context, matches: &Matches) -> Result<(), CliError> {
    listing::list(context, matches, &LISTING).await
}

async fn show(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let verbose = if matches.flag("verbose") { "true" } else { "" };
    let shown = TemplateRules::of_host(|_| "network.Inspect", true);
    listing::show(
        context,
        matches,
        "/networks",
        &[("verbose", verbose)],
        shown,
    )
    .await
}

async fn rm(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let force = matches.flag("force");
    // Fails early if there is no address of a daemon.
    context.client.endpoint()?;
    each(matches.args(), |name| async move {
        let path = format!("/networks/{}", escape(name));
        if let Ok(network) = context.client.get(&path).await
            && network["Ingress"] == true
            && !confirm(
                "WARNING! Services cannot publish ports through the routing mesh until you create another ingress network. That may fail if the nodes run different versions.\nAre you sure you want to continue?",
            )?
        {
            return Ok(());
        }
        match context.client.delete(&path).await {
            Err(error) if force && error.is_not_found() => {}
            result => {
                result?;
                println!("{name}");
            }
        }
        Ok(())
    })
    .await
    // Docker prints its exit code too.
    .map_err(|error| CliError::new(format!("{}\nexit status 1", error.message)))
}

async fn connect(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let split = |flag: &str| -> Vec<String> {
        let lists = matches.list(flag).iter();
        lists
            .flat_map(|list| list.split(','))
            .map(str::to_owned)
            .collect()
    };
    let mut addresses = json!({});
    for (flag, field) in [("ip", "IPv4Address"), ("ip6", "IPv6Address")] {
        if let Some(address) = matches.given_text(flag) {
            addresses[field] = address.into();
        }
    }
    let local = split("link-local-ip");
    if !local.is_empty() {
        addresses["LinkLocalIPs"] = json!(local);
    }
    let links = match matches.list("link") {
        [] => Value::Null,
        links => json!(links),
    };
    let endpoint = endpoint_settings(
        addresses,
        links,
        json!(split("alias")),
        Value::Object(pairs_to_object(&split("driver-opt"))),
        "",
        matches.number("gw-priority").unwrap_or(0),
    );
    let body = json!({"Container": matches.arg(1), "EndpointConfig": endpoint});
    context
        .client
        .post(
            &format!("/networks/{}/connect", escape(matches.arg(0))),
            &body,
        )
        .await?;
    Ok(())
}

async fn disconnect(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let body = json!({"Container": matches.arg(1), "Force": matches.flag("force")});
    context
        .client
        .post(
            &format!("/networks/{}/disconnect", escape(matches.arg(0))),
            &body,
        )
        .await?;
    Ok(())
}
