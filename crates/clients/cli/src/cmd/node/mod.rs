//! `node`: the members of a swarm.

mod history;
mod list;
mod pretty;

use serde_json::{Value, json};
use skep_client::{escape, url};

use self::list::ls;
use super::objects::{TemplateRules, each, inspect, text};
use super::service::{await_drained_data, given_filters, print_tasks};
use super::swarm::encryption;
use crate::cmd::versioned::Update;
use crate::context::Context;
use crate::error::{CliError, join};
use crate::grammar::{Arity, Command, Matches};

pub(super) const COMMANDS: &[Command] = &[
    Command {
        path: "node ls",
        aliases: &["node list"],
        usage: "[OPTIONS]",
        about: "Show the swarm's nodes",
        arity: Arity::None,
        stops_at_argument: false,
        flags: "-f, --filter filter\n--format string\n-q, --quiet",
        run: |context, matches| Box::pin(ls(context, matches)),
    },
    Command {
        path: "node history",
        aliases: &[],
        usage: "",
        about: "Show the last outages of nodes, and elections",
        arity: Arity::None,
        stops_at_argument: false,
        flags: "",
        run: |context, _| Box::pin(history::run(context)),
    },
    Command {
        path: "node inspect",
        aliases: &[],
        usage: "[OPTIONS] self|NODE [NODE...]",
        about: "Show the details of nodes",
        arity: Arity::AtLeast(1),
        stops_at_argument: false,
        flags: "-f, --format string\n--pretty",
        run: |context, matches| Box::pin(show(context, matches)),
    },
    Command {
        path: "node update",
        aliases: &[],
        usage: "[OPTIONS] NODE",
        about: "Change a node's role, availability or labels",
        arity: Arity::Exactly(1),
        stops_at_argument: false,
        flags: "--availability string\n-d, --detach\n--label-add list\n--label-rm list\n--role string",
        run: |context, matches| Box::pin(changing_roles(context, update(context, matches))),
    },
    Command {
        path: "node promote",
        aliases: &[],
        usage: "NODE [NODE...]",
        about: "Turn workers into managers",
        arity: Arity::AtLeast(1),
        stops_at_argument: false,
        flags: "",
        run: |context, matches| {
            Box::pin(changing_roles(
                context,
                set_role(
                    context,
                    matches,
                    "manager",
                    "promoted to a manager in the swarm.",
                ),
            ))
        },
    },
    Command {
        path: "node demote",
        aliases: &[],
        usage: "NODE [NODE...]",
        about: "Turn managers into workers",
        arity: Arity::AtLeast(1),
        stops_at_argument: false,
        flags: "",
        run: |context, matches| {
            Box::pin(changing_roles(
                context,
                set_role(context, matches, "worker", "demoted in the swarm."),
            ))
        },
    },
    Command {
        path: "node ps",
        aliases: &[],
        usage: "[OPTIONS] [NODE...]",
        about: "Show the tasks of nodes (default: this node)",
        arity: Arity::AtLeast(0),
        stops_at_argument: false,
        flags: "-f, --filter filter\n--format string\n--no-resolve\n--no-trunc\n-q, --quiet",
        run: |context, matches| Box::pin(ps(context, matches)),
    },
    Command {
        path: "node rm",
        aliases: &["node remove"],
        usage: "[OPTIONS] NODE [NODE...]",
        about: "Take nodes out of the swarm",
        arity: Arity::AtLeast(1),
        stops_at_argument: false,
        flags: "-f, --force",
        run: |context, matches| Box::pin(changing_roles(context, rm(context, matches))),
    },
];

async fn show(context: &Context, matches: &Matches) -> Result<(), CliError> {
    if matches.flag("pretty") {
        let mut errors = Vec::new();
        for name in matches.args() {
            match find(context, name).await {
                Ok(node) => {
                    print!("{}", pretty::describe(&node));
                    // Docker's output has no paths.
                    if crate::program::name_as_called() != "docker"
                        && let Some(status) =
                            encryption::paths_of(&context.client, text(&node, "/ID")).await
                    {
                        print!("{}", pretty::describe_paths(&status));
                    }
                }
                Err(error) => errors.push(error),
            }
        }
        return join(errors);
    }
    let shown = TemplateRules::of_swarm(|_| "swarm.Node", false);
    inspect(matches.args(), matches.text("format"), shown, |name| {
        find(context, name)
    })
    .await
}

/// Finds a node by name or id. `self` is the node of the daemon.
async fn find(context: &Context, name: &str) -> Result<Value, CliError> {
    if name != "self" {
        return context
            .client
            .get(&format!("/nodes/{}", escape(name)))
            .await;
    }
    let info = context.client.get("/info").await?;
    let id = text(&info, "/Swarm/NodeID");
    if id.is_empty() {
        // This request fails with the daemon's reason.
        context.client.get("/nodes").await?;
        return Err(CliError::new("node ID not found in /info"));
    }
    context.client.get(&format!("/nodes/{id}")).await
}

async fn update(context: &Context, matches: &Matches) -> Result<(), CliError> {
    change_spec(context, matches.arg(0), |spec| {
        if let Some(role) = matches.given_text("role") {
            spec["Role"] = role.into();
        }
        if let Some(availability) = matches.given_text("availability") {
            spec["Availability"] = availability.into();
        }
        for label in matches.list("label-add") {
            let (key, value) = label.split_once('=').unwrap_or((label, ""));
            spec["Labels"][key] = value.into();
        }
        for key in matches.list("label-rm") {
            let removed = spec["Labels"]
                .as_object_mut()
                .and_then(|labels| labels.remove(key));
            if removed.is_none() {
                return Err(CliError::new(format!(
                    "key {key} doesn't exist in node's labels"
                )));
            }
        }
        Ok(true)
    })
    .await?;
    println!("{}", matches.arg(0));
    let drains = matches.text("availability").eq_ignore_ascii_case("drain");
    if drains && crate::program::is_skep() && !matches.flag("detach") {
        await_drained_data(context, matches.arg(0)).await?;
    }
    Ok(())
}

async fn set_role(
    context: &Context,
    matches: &Matches,
    role: &str,
    done: &str,
) -> Result<(), CliError> {
    // As with Docker, the first error ends the command.
    for name in matches.args() {
        let unchanged = change_spec(context, name, |spec| {
            let changes = spec["Role"] != role;
            spec["Role"] = role.into();
            Ok(changes)
        })
        .await?;
        match unchanged {
            Some(id) => println!("Node {id} is already a {role}."),
            None if role == "worker" => println!("Manager {name} {done}"),
            None => println!("Node {name} {done}"),
        }
    }
    Ok(())
}

/// Changes a node's spec. If `change` returns false, nothing is written, and the result is the node's id.
async fn change_spec(
    context: &Context,
    name: &str,
    change: impl FnOnce(&mut Value) -> Result<bool, CliError>,
) -> Result<Option<String>, CliError> {
    let path = format!("/nodes/{}", escape(name));
    let node = context.client.get(&path).await?;
    let mut spec = node["Spec"].clone();
    if !change(&mut spec)? {
        return Ok(Some(text(&node, "/ID").to_owned()));
    }
    let path = format!("/nodes/{}", text(&node, "/ID"));
    Update::of(&path, &node).send(context, &spec).await?;
    Ok(None)
}

async fn ps(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let own = ["self".to_owned()];
    let names = if matches.args().is_empty() {
        &own[..]
    } else {
        matches.args()
    };
    let mut tasks = Vec::new();
    let mut errors = Vec::new();
    for name in names {
        match tasks_of(context, matches, name).await {
            Ok(found) => tasks.extend(found),
            Err(error) => errors.push(error),
        }
    }
    if errors.is_empty() || !tasks.is_empty() {
        print_tasks(context, matches, &Value::Array(tasks), false).await?;
    }
    join(errors)
}

async fn tasks_of(
    context: &Context,
    matches: &Matches,
    name: &str,
) -> Result<Vec<Value>, CliError> {
    let node = find(context, name).await?;
    let mut wanted = given_filters(context, matches).await?;
    wanted.insert("node".to_owned(), json!({text(&node, "/ID"): true}));
    let query = Value::Object(wanted).to_string();
    let path = url("/tasks", &[("filters", &query)]);
    Ok(into_array(context.client.get(&path).await?))
}

/// Keeps a context that lists the swarm's managers up to date.
async fn changing_roles(
    context: &Context,
    command: impl Future<Output = Result<(), CliError>>,
) -> Result<(), CliError> {
    let result = command.await;
    super::servers::refresh_context(context).await;
    result
}

async fn rm(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let force = if matches.flag("force") { "1" } else { "" };
    each(matches.args(), |name| async move {
        context
            .client
            .delete(&url(
                &format!("/nodes/{}", escape(name)),
                &[("force", force)],
            ))
            .await?;
        println!("{name}");
        Ok(())
    })
    .await
}

fn into_array(value: Value) -> Vec<Value> {
    match value {
        Value::Array(items) => items,
        _ => Vec::new(),
    }
}
