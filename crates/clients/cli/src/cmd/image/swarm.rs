//! `image ls --swarm` and `image rm --swarm`: the images of all nodes, by way of the managers.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;
use skep_client::{filters, url};

use super::change::print_deleted;
use super::list::{items_of, path_of};
use crate::cmd::all_nodes::{NODE_TIMEOUT, ask_all, refuse, warn};
use crate::cmd::objects::each;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::output::{Format, Item, List};

/// How long it may take to remove an image, which can have many files.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(120);

const COLUMNS: [(&str, &str); 5] = [
    ("REPOSITORY", "Repository"),
    ("TAG", "Tag"),
    ("IMAGE ID", "ID"),
    ("SIZE", "Size"),
    ("NODES", "Nodes"),
];

/// Which node has which images. One name that leads to several images has several rows.
pub(super) async fn ls(context: &Context, matches: &Matches) -> Result<(), CliError> {
    refuse(matches, &["digests", "tree"])?;
    let mut given = matches.list("filter").to_vec();
    if !matches.arg(0).is_empty() {
        given.push(format!("reference={}", matches.arg(0)));
    }
    let query = filters(&given)?;
    let all = if matches.flag("all") { "1" } else { "" };
    let path = url("/images/json", &[("all", all), ("filters", &query)]);
    let answers = ask_all(&context.client, http::Method::GET, &path, NODE_TIMEOUT);
    let mut rows: BTreeMap<[String; 3], (Item, Vec<String>)> = BTreeMap::new();
    for (node, answer) in answers.await? {
        let images = match answer {
            Ok(images) => images,
            Err(error) => {
                warn(context, &node, &error);
                continue;
            }
        };
        let images = images.as_array().into_iter().flatten();
        for item in images.flat_map(|image| items_of(image, matches.flag("no-trunc"), false)) {
            let key = ["Repository", "Tag", "ID"].map(|field| item.text(field));
            let (_, nodes) = rows.entry(key).or_insert((item, Vec::new()));
            nodes.push(node.hostname.clone());
        }
    }
    let items = rows.into_values().map(|(item, nodes)| {
        let nodes = Value::from(nodes.join(", "));
        item.with("Nodes", nodes)
    });
    let items: Vec<Item> = items.collect();
    let list = List {
        kind: "*formatter.imageContext",
        columns: &COLUMNS,
        heads: &COLUMNS,
        raw: &[],
    };
    if matches.flag("quiet") {
        let mut ids: Vec<String> = items.iter().map(|item| item.text("ID")).collect();
        ids.sort();
        ids.dedup();
        ids.iter().for_each(|id| println!("{id}"));
        return Ok(());
    }
    list.print(&Format::read(matches.text("format")), &items)
}

/// Removes images from all nodes that have them.
pub(super) async fn rm(context: &Context, matches: &Matches) -> Result<(), CliError> {
    refuse(matches, &["platform"])?;
    let switch = |flag: &str| if matches.flag(flag) { "1" } else { "" };
    let query = [("force", switch("force")), ("noprune", switch("no-prune"))];
    let query = &query;
    each(matches.args(), |name| async move {
        let path = url(&format!("/images/{}", path_of(name)), query);
        let answers = ask_all(
            &context.client,
            http::Method::DELETE,
            &path,
            REMOVAL_TIMEOUT,
        );
        let answers = answers.await?;
        let (mut is_found, mut errors) = (false, Vec::new());
        for (node, answer) in answers {
            match answer {
                Ok(removed) => {
                    is_found = true;
                    println!("{}:", node.hostname);
                    print_deleted(&removed);
                }
                Err(error) if error.is_not_found() => {}
                Err(error) => errors.push(format!("node {}: {}", node.hostname, error.message)),
            }
        }
        match (errors.is_empty(), is_found) {
            (true, true) => Ok(()),
            (true, false) => Err(CliError::new(format!("No node has the image {name}"))),
            (false, _) => Err(CliError::new(errors.join("\n"))),
        }
    })
    .await
}
