//! What an operator must know before an upgrade: the defaults that change for this swarm, and mistakes in its labels.

use serde_json::Value;
use skep_objects::api::node::Node;
use skep_objects::convert::service::to_spec;
use skep_objects::labels::{Kind, mistakes};
use skep_objects::{DATA_FORMAT_LABEL, ENCRYPT_LABEL, KEEP_DIGESTS_LABEL, changed_defaults};

use crate::cmd::objects::text;
use crate::cmd::swarm::encryption;
use crate::cmd::typed::{decode, get};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;

/// They apply to every swarm.
const GENERAL_CHANGES: [&str; 5] = [
    "A backup of files pauses their writers for up to 2 s, and fails if that is not enough. Give a database a dump.",
    "Viewers see no values of variables, and logs with secrets masked. Make those who need more operators.",
    "A ufw rule that names a published port decides about it. Check the rules with `ufw status`.",
    "`skep stack deploy` waits for the result. To return at once, add --detach.",
    "A worker's image does not replace one from another node. To run it, name its digest.",
];

/// Prints the changes, and fails for mistakes in labels unless they are accepted.
pub(super) async fn check(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let swarm = context.client.get("/swarm").await?;
    let services: Vec<Value> = get(&context.client, "/services").await?;
    let nodes: Vec<Node> = get(&context.client, "/nodes").await?;
    let stays_plain = encryption::is_declined(matches);
    let is_encrypted = match nodes.iter().find(|node| node.is_reachable_manager()) {
        Some(manager) => encryption::is_used_by(&context.client, &manager.id).await?,
        None => false,
    };
    if stays_plain && is_encrypted {
        return Err(CliError::new(
            "the swarm is encrypted, and an upgrade does not turn that off: run `skep swarm update --encrypt=false` first",
        ));
    }
    if nodes.iter().any(is_manager_of_0_3_0) {
        println!("After the upgrade from 0.3.0:");
        if !is_encrypted && !stays_plain && swarm["Spec"]["Labels"][ENCRYPT_LABEL].is_null() {
            println!("  {}", changed_defaults::ENCRYPTION);
        }
        for line in changes(&swarm["Spec"], &services)? {
            println!("  {line}");
        }
    }
    let found = label_mistakes(&swarm["Spec"], &services);
    if found.is_empty() || matches.flag("accept-labels") {
        return Ok(());
    }
    Err(CliError::new(format!(
        "{}\nCorrect these labels, or add --accept-labels. No node was changed.",
        found.join("\n")
    )))
}

/// Later releases name their data format.
fn is_manager_of_0_3_0(node: &Node) -> bool {
    let labels = &node.description.engine.labels;
    node.is_manager() && !node.runs_dockerd() && !labels.contains_key(DATA_FORMAT_LABEL)
}

fn changes(swarm: &Value, services: &[Value]) -> Result<Vec<String>, CliError> {
    let mut lines = Vec::from(GENERAL_CHANGES.map(str::to_owned));
    if swarm["Labels"][KEEP_DIGESTS_LABEL].is_null() {
        lines.push(
            "`service update --force` keeps a registry's image. To take the newest, use --image."
                .to_owned(),
        );
    }
    for service in services {
        let spec = to_spec(decode(service["Spec"].clone())?);
        let spec = spec.map_err(|error| CliError::new(error.to_string()))?;
        let changes = changed_defaults::of_service(&spec).into_iter();
        lines.extend(changes.map(|change| format!("{} {}", change.what, change.way_out)));
    }
    Ok(lines)
}

fn label_mistakes(swarm: &Value, services: &[Value]) -> Vec<String> {
    let mut lines = mistakes::of_spec(Kind::Swarm, swarm);
    for service in services {
        let name = text(service, "/Spec/Name");
        let found = mistakes::of_spec(Kind::Service, &service["Spec"]);
        lines.extend(found.iter().map(|mistake| format!("{name}: {mistake}")));
    }
    lines
}
