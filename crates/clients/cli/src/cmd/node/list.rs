//! `node ls`.

use serde_json::Value;
use skep_client::{filters, url};

use super::into_array;
use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::output::{Format, Item, List, Row, capitalized, natural_cmp};

const COLUMNS: [(&str, &str); 6] = [
    ("ID", "ID"),
    ("HOSTNAME", "Hostname"),
    ("STATUS", "Status"),
    ("AVAILABILITY", "Availability"),
    ("MANAGER STATUS", "ManagerStatus"),
    ("ENGINE VERSION", "EngineVersion"),
];

pub(super) async fn ls(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let query = filters(matches.list("filter"))?;
    let mut nodes = into_array(
        context
            .client
            .get(&url("/nodes", &[("filters", &query)]))
            .await?,
    );
    nodes.sort_by(|a, b| {
        natural_cmp(
            text(a, "/Description/Hostname"),
            text(b, "/Description/Hostname"),
        )
    });
    let given = matches.text("format");
    if matches.flag("quiet") && given.is_empty() {
        for node in &nodes {
            println!("{}", text(node, "/ID"));
        }
        return Ok(());
    }
    let info = context.client.get("/info").await?;
    let own = text(&info, "/Swarm/NodeID");
    let given = if given.is_empty() {
        context.setting("nodesFormat").unwrap_or_default()
    } else {
        given
    };
    let format = Format::read(given);
    let in_table = format == Format::Table;
    let tls = &info["Swarm"]["Cluster"]["TLSInfo"];
    let rows: Vec<Row> = nodes.iter().map(|n| row(n, own, tls, in_table)).collect();
    let is_own = |node: &Value| text(node, "/ID") == own;
    let items: Vec<Item> = rows
        .into_iter()
        .zip(&nodes)
        .map(|(row, node)| Item::new(row, &Value::Null).with("Self", is_own(node).into()))
        .collect();
    let list = List {
        kind: "*node.nodeContext",
        columns: &COLUMNS,
        heads: &[("", "Self")],
        raw: &[
            ("node_id", "ID"),
            ("hostname", "Hostname"),
            ("status", "Status"),
            ("availability", "Availability"),
            ("manager_status", "ManagerStatus"),
        ],
    };
    list.print(&format, &items)
}

/// Whether a node has a certificate of the swarm's current root.
fn tls_status(node: &Value, swarm: &Value) -> &'static str {
    let own = &node["Description"]["TLSInfo"];
    let is_known = |info: &Value| !text(info, "/TrustRoot").is_empty();
    if !is_known(own) || !is_known(swarm) {
        return "Unknown";
    }
    let fields = ["TrustRoot", "CertIssuerSubject", "CertIssuerPublicKey"];
    if fields.iter().all(|field| own[field] == swarm[field]) {
        "Ready"
    } else {
        "Needs Rotation"
    }
}

fn row(node: &Value, own: &str, tls: &Value, in_table: bool) -> Row {
    let id = text(node, "/ID");
    let is_self = id == own;
    let status = capitalized(text(node, "/Status/State"));
    let manager = &node["ManagerStatus"];
    let manager_status = match manager {
        Value::Object(_) if manager["Leader"] == true => "Leader".to_owned(),
        Value::Object(_) => capitalized(text(manager, "/Reachability")),
        _ => String::new(),
    };
    Row::from([
        (
            "ID",
            match (in_table, is_self) {
                (true, true) => format!("{id} *"),
                (true, false) => format!("{id}  "),
                (false, _) => id.to_owned(),
            },
        ),
        ("Hostname", text(node, "/Description/Hostname").to_owned()),
        ("Status", status),
        (
            "Availability",
            capitalized(text(node, "/Spec/Availability")),
        ),
        ("ManagerStatus", manager_status),
        ("TLSStatus", tls_status(node, tls).to_owned()),
        (
            "EngineVersion",
            text(node, "/Description/Engine/EngineVersion").to_owned(),
        ),
    ])
}
