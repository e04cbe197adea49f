//! `volume ls --swarm`: the volumes of all nodes.

use std::collections::BTreeMap;

use skep_client::{filters, url};

use super::{LIST, item};
use crate::cmd::all_nodes::{NODE_TIMEOUT, ask_all, refuse, warn};
use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::output::{Format, List};

pub(super) async fn ls(context: &Context, matches: &Matches) -> Result<(), CliError> {
    refuse(matches, &["cluster"])?;
    let path = url(
        "/volumes",
        &[("filters", &filters(matches.list("filter"))?)],
    );
    let answers = ask_all(&context.client, http::Method::GET, &path, NODE_TIMEOUT).await?;
    let mut rows = BTreeMap::new();
    for (node, answer) in &answers {
        let Ok(answer) = answer.as_ref().inspect_err(|it| warn(context, node, it)) else {
            continue;
        };
        for warning in answer["Warnings"].as_array().into_iter().flatten() {
            warn(context, node, &CliError::new(text(warning, "")));
        }
        for volume in answer["Volumes"].as_array().into_iter().flatten() {
            // Several nodes list the same replicated or cluster volume.
            let (host, id) = match text(volume, "/Scope") {
                "global" => ("(swarm)", ""),
                _ => (node.hostname.as_str(), node.id.as_str()),
            };
            let row = item(volume).with("Node", serde_json::Value::from(host));
            rows.insert((text(volume, "/Name"), host, id), row);
        }
    }
    if answers.iter().all(|it| it.1.is_err()) {
        return Err(CliError::new("no node has listed its volumes"));
    }
    if matches.flag("quiet") {
        let mut names = Vec::from_iter(rows.keys().map(|it| it.0));
        names.dedup();
        names.iter().for_each(|name| println!("{name}"));
        return Ok(());
    }
    let list = List {
        columns: &[
            ("DRIVER", "Driver"),
            ("VOLUME NAME", "Name"),
            ("NODE", "Node"),
        ],
        ..LIST
    };
    list.print(
        &Format::read(matches.text("format")),
        &Vec::from_iter(rows.into_values()),
    )
}
