//! `volume`: volumes of this host.

mod backup;
mod cluster;
mod swarm;

use serde_json::{Value, json};
use skep_client::escape;
use skep_objects::SNAPSHOT_LABEL;

pub(super) use self::backup::COMMANDS as BACKUP_COMMANDS;
use self::cluster::{cluster_spec, cluster_status};
use super::listing::{self, Listing};
use super::objects::{TemplateRules, label_text, text};
use crate::cmd::versioned::Update;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::{Arity, Command, Matches, command};
use crate::opts::{labels, pairs_to_object};
use crate::output::{Format, Item, List, Row, bytes_decimal};

const CREATE: &str = "
-d, --driver string=local
--availability string=active @1.42
--group string @1.42
--label list
--limit-bytes bytes=0 @1.42
--name string @hidden
-o, --opt map
--required-bytes bytes=0 @1.42
--scope string=single @1.42
--secret map @1.42
--sharing string=none @1.42
--topology-preferred list @1.42
--topology-required list @1.42
--type string=block @1.42";

pub(super) const COMMANDS: &[Command] = &[
    command(
        "volume create",
        &[],
        "[OPTIONS] [VOLUME]",
        "Set up a new volume",
        Arity::AtMost(1),
        CREATE,
        |c, m| Box::pin(create(c, m)),
    ),
    command(
        "volume ls",
        &["volume list"],
        "[OPTIONS]",
        "Show the volumes",
        Arity::None,
        "--cluster @1.42\n-f, --filter filter\n--format string\n-q, --quiet\n--swarm",
        |c, m| Box::pin(ls(c, m)),
    ),
    command(
        "volume inspect",
        &[],
        "[OPTIONS] VOLUME [VOLUME...]",
        "Show the details of volumes",
        Arity::AtLeast(1),
        "-f, --format string",
        |c, m| Box::pin(show(c, m)),
    ),
    command(
        "volume rm",
        &["volume remove"],
        "[OPTIONS] VOLUME [VOLUME...]",
        "Delete volumes with their data",
        Arity::AtLeast(1),
        "-f, --force",
        |c, m| Box::pin(rm(c, m)),
    ),
    command(
        "volume prune",
        &[],
        "[OPTIONS]",
        "Delete anonymous volumes that no container uses",
        Arity::None,
        "-a, --all\n--filter filter\n-f, --force",
        |c, m| Box::pin(super::prune::volumes(c, m)),
    ),
    command(
        "volume promote",
        &[],
        "[OPTIONS] VOLUME [VOLUME...]",
        "Make set-aside volumes the content of their replicated volumes",
        Arity::AtLeast(1),
        "-f, --force\n--node string",
        |c, m| Box::pin(promote(c, m)),
    ),
    command(
        "volume update",
        &[],
        "[OPTIONS] [VOLUME]",
        "Change a cluster volume's availability, size or snapshots",
        Arity::Exactly(1),
        "--availability string=active @1.42\n--limit-bytes bytes=0 @1.42\n--required-bytes bytes=0 @1.42\n--snapshot list @1.42\n--snapshot-rm list @1.42",
        |c, m| Box::pin(update(c, m)),
    ),
];

async fn create(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let name = match (matches.arg(0), matches.given_text("name")) {
        (_, None) => matches.arg(0),
        ("", Some(name)) => name,
        _ => {
            return Err(CliError::new(
                "conflicting options: cannot specify a volume-name through both --name and as a positional arg",
            ));
        }
    };
    let mut body = json!({"Driver": matches.text("driver")});
    if !name.is_empty() {
        body["Name"] = name.into();
    }
    for (flag, field) in [("opt", "DriverOpts"), ("label", "Labels")] {
        let map = if flag == "opt" {
            pairs_to_object(matches.list(flag))
        } else {
            labels(&[], matches.list(flag))?
        };
        if !map.is_empty() {
            body[field] = Value::Object(map);
        }
    }
    if let Some(spec) = cluster_spec(matches) {
        body["ClusterVolumeSpec"] = spec;
    }
    let answer = context.client.post("/volumes/create", &body).await?;
    println!("{}", text(&answer, "/Name"));
    Ok(())
}

const LIST: List<'_> = List {
    kind: "*formatter.volumeContext",
    columns: &[("DRIVER", "Driver"), ("VOLUME NAME", "Name")],
    heads: &[("LINKS", "Links"), ("SIZE", "Size")],
    raw: &[("name", "Name"), ("driver", "Driver")],
};

const LISTING: Listing<'_> = Listing {
    path: "/volumes",
    field: "Volumes",
    setting: "volumesFormat",
    list: LIST,
    quiet: |volume, _| text(volume, "/Name").to_owned(),
    item: |volume, _| item(volume),
};

pub(super) fn item(volume: &Value) -> Item {
    let cluster = volume["ClusterVolume"].as_object();
    let spec = |field: &str| match cluster {
        Some(cluster) => cluster["Spec"][field]
            .as_str()
            .unwrap_or_default()
            .to_owned(),
        None => "N/A".to_owned(),
    };
    let usage = volume["UsageData"].as_object();
    let number = |field: &str| {
        usage
            .and_then(|usage| usage.get(field))
            .and_then(Value::as_f64)
    };
    let row = Row::from([
        ("Driver", text(volume, "/Driver").to_owned()),
        ("Name", text(volume, "/Name").to_owned()),
        ("Labels", label_text(&volume["Labels"])),
        ("Mountpoint", text(volume, "/Mountpoint").to_owned()),
        ("Scope", text(volume, "/Scope").to_owned()),
        (
            "Links",
            number("RefCount").map_or_else(|| "N/A".to_owned(), |count| format!("{count:.0}")),
        ),
        (
            "Size",
            number("Size").map_or_else(|| "N/A".to_owned(), bytes_decimal),
        ),
        ("Group", spec("Group")),
        ("Availability", spec("Availability")),
        ("Status", cluster_status(volume)),
    ]);
    Item::new(row, &volume["Labels"])
}

async fn ls(context: &Context, matches: &Matches) -> Result<(), CliError> {
    if matches.flag("swarm") {
        return swarm::ls(context, matches).await;
    }
    if !matches.flag("cluster") {
        return listing::list(context, matches, &LISTING).await;
    }
    let all = listing::fetch(context, "/volumes", "Volumes", matches.list("filter")).await?;
    let items: Vec<Item> = all
        .iter()
        .filter(|volume| volume["ClusterVolume"].is_object())
        .map(item)
        .collect();
    let columns = [
        ("VOLUME NAME", "Name"),
        ("GROUP", "Group"),
        ("DRIVER", "Driver"),
        ("AVAILABILITY", "Availability"),
        ("STATUS", "Status"),
    ];
    let list = List {
        columns: &columns,
        ..LIST
    };
    list.print(&Format::read(matches.text("format")), &items)
}

async fn show(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let shown = TemplateRules::of_host(|_| "volume.Volume", false);
    listing::show(context, matches, "/volumes", &[], shown).await
}

async fn rm(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let force = if matches.flag("force") { "1" } else { "" };
    listing::remove(context, matches.args(), "/volumes", &[("force", force)]).await
}

async fn promote(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let body = json!({"Volumes": matches.args(), "Node": matches.text("node"), "Force": matches.flag("force")});
    let answer = context.client.post("/volumes/promote", &body).await?;
    for name in answer["Volumes"].as_array().into_iter().flatten() {
        println!("{}", name.as_str().unwrap_or_default());
    }
    Ok(())
}

async fn update(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let path = format!("/volumes/{}", escape(matches.arg(0)));
    let read = context.client.get(&path).await?;
    let mut volume = read.clone();
    if !volume["ClusterVolume"].is_object() {
        return Err(CliError::new("can only update cluster volumes"));
    }
    if let Some(availability) = matches.given_text("availability") {
        volume["ClusterVolume"]["Spec"]["Availability"] = availability.into();
    }
    for (flag, field) in [
        ("required-bytes", "RequiredBytes"),
        ("limit-bytes", "LimitBytes"),
    ] {
        if let Some(bytes) = matches.bytes(flag).filter(|_| matches.given(flag)) {
            volume["ClusterVolume"]["Spec"]["CapacityRange"][field] = bytes.into();
        }
    }
    let mut body = json!({"Spec": volume["ClusterVolume"]["Spec"]});
    if matches.given("snapshot") || matches.given("snapshot-rm") {
        // A snapshot is a label that the managers' driver follows.
        let mut labels = volume["Labels"].as_object().cloned().unwrap_or_default();
        for name in matches.list("snapshot-rm") {
            labels.shift_remove(&format!("{SNAPSHOT_LABEL}{name}"));
        }
        for name in matches.list("snapshot") {
            labels.insert(format!("{SNAPSHOT_LABEL}{name}"), "".into());
        }
        body["Labels"] = Value::Object(labels);
    }
    Update::of(&path, &read)
        .send(context, &body)
        .await
        .map(drop)
}
