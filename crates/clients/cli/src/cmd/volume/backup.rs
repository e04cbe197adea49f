//! `volume backup`, `volume backup check`, `volume restore`, `volume test-restore` and `volume backups`.

use serde_json::{Value, json};
use skep_client::{escape, url};

use crate::cmd::objects::text;
use crate::cmd::repository::{Credentials, follow, list};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::{Arity, Command, Matches, command};
use crate::output::{Format, Item, List, Row, ago, bytes_decimal, local_text, moment};

pub(in crate::cmd) const COMMANDS: &[Command] = &[
    command(
        "volume backup",
        &[],
        "[OPTIONS] VOLUME [REPOSITORY]",
        "Back up a volume",
        Arity::Between(1, 2),
        "--node string\n--password-file string\n-q, --quiet",
        |c, m| Box::pin(back_up(c, m)),
    ),
    command(
        "volume backup check",
        &[],
        "[OPTIONS] [REPOSITORY]",
        "Verify a backup repository",
        Arity::AtMost(1),
        "--node string\n--password-file string\n--read-data\n--volume string",
        |c, m| Box::pin(check(c, m)),
    ),
    command(
        "volume backups",
        &[],
        "[OPTIONS] [REPOSITORY]",
        "List backups of volumes",
        Arity::AtMost(1),
        "--format string\n--no-trunc\n--node string\n--password-file string\n-q, --quiet\n--volume string",
        |c, m| Box::pin(ls(c, m)),
    ),
    command(
        "volume restore",
        &[],
        "[OPTIONS] VOLUME [REPOSITORY]",
        "Restore a volume, or part of it, from a backup",
        Arity::Between(1, 2),
        "
--at string
-f, --force
--from string
--host string
--node string
--password-file string
--path string
-q, --quiet
--to string @as:at",
        |c, m| Box::pin(restore(c, m)),
    ),
    command(
        "volume test-restore",
        &[],
        "[OPTIONS] VOLUME [REPOSITORY]",
        "Restore a backup into a temporary volume, and check its database",
        Arity::Between(1, 2),
        "--at string\n--host string\n--node string\n--password-file string\n-q, --quiet",
        |c, m| Box::pin(test_restore(c, m)),
    ),
];

async fn back_up(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let (volume, repository) = (matches.arg(0), matches.arg(1));
    let given = Credentials::read(matches, repository)?;
    given.confirm(context, repository).await?;
    let credentials = given.header();
    let path = url(
        &format!("/volumes/{}/backup", escape(volume)),
        &[("to", repository), ("node", matches.text("node"))],
    );
    let quiet = matches.flag("quiet");
    let backup = follow(context, &path, &credentials, quiet).await?;
    println!("{}", text(&backup, "/ID"));
    Ok(())
}

async fn check(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let repository = matches.arg(0);
    let credentials = Credentials::read(matches, repository)?.header();
    let query = [
        ("from", repository),
        ("volume", matches.text("volume")),
        ("node", matches.text("node")),
        ("data", if matches.flag("read-data") { "1" } else { "" }),
    ];
    let checked = follow(context, &url("/backups/check", &query), &credentials, false).await?;
    if let Some(missing @ 1..) = checked["PacksMissing"].as_u64() {
        eprintln!(
            "WARNING: the index names {missing} missing pack files, which no backup needs. Before you use restic, run \
             `restic repair index`"
        );
    }
    println!(
        "No problems found. Backups: {}. Pack files read: {} of {}",
        checked["Backups"], checked["PacksRead"], checked["Packs"]
    );
    Ok(())
}

async fn restore(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let (volume, repository) = (matches.arg(0), matches.arg(1));
    let moment = chosen_backup(matches);
    let credentials = Credentials::read(matches, repository)?.header();
    let force = if matches.flag("force") { "1" } else { "" };
    let query = [
        ("from", repository),
        ("volume", matches.text("from")),
        ("host", matches.text("host")),
        ("moment", &moment),
        ("path", matches.text("path")),
        ("force", force),
        ("node", matches.text("node")),
    ];
    let path = url(&format!("/volumes/{}/restore", escape(volume)), &query);
    let quiet = matches.flag("quiet");
    let backup = follow(context, &path, &credentials, quiet).await?;
    if !quiet && !moment.is_empty() && text(&backup, "/Volume") == volume {
        eprintln!(
            "A recovery takes the last backup. To make it this state, run: skep volume backup {volume}"
        );
    }
    match quiet {
        true => println!("{volume}"),
        false => println!(
            "Restored {volume} as of {}, from a backup made on {}",
            local_text(text(&backup, "/Time")),
            text(&backup, "/Host")
        ),
    }
    Ok(())
}

/// `--at`: an id, or a time.
fn chosen_backup(matches: &Matches) -> String {
    match matches.text("at") {
        "" => String::new(),
        text => moment(text).unwrap_or_else(|| text.to_owned()),
    }
}

async fn test_restore(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let (volume, repository) = (matches.arg(0), matches.arg(1));
    let credentials = Credentials::read(matches, repository)?.header();
    let query = [
        ("from", repository),
        ("host", matches.text("host")),
        ("moment", &chosen_backup(matches)),
        ("node", matches.text("node")),
    ];
    let path = url(&format!("/volumes/{}/test-restore", escape(volume)), &query);
    let test = follow(context, &path, &credentials, matches.flag("quiet")).await?;
    let (id, seconds) = (text(&test, "/Backup"), &test["Seconds"]);
    println!("Backup {id:.8} of {volume} has passed the restore test in {seconds}s");
    Ok(())
}

/// The column `STATUS`.
fn status_of(backup: &Value) -> String {
    let state = if backup["Incomplete"] == true {
        "incomplete"
    } else if backup["Inconsistent"] == true {
        "inconsistent"
    } else if backup["Damaged"] == true {
        "damaged"
    } else {
        "complete"
    };
    let test = &backup["Test"];
    if test.is_null() {
        state.to_owned()
    } else if test["Error"].is_null() {
        format!("{state}, test passed in {}s", test["Seconds"])
    } else {
        format!("{state}, test did not pass")
    }
}

const LIST: List<'_> = List {
    kind: "*formatter.backupContext",
    columns: &[
        ("BACKUP ID", "ID"),
        ("VOLUME", "Volume"),
        ("HOST", "Host"),
        ("CREATED", "CreatedSince"),
        ("FILES", "Files"),
        ("SIZE", "Size"),
        ("ADDED", "Added"),
        ("STATUS", "Status"),
    ],
    heads: &[("CREATED AT", "CreatedAt")],
    raw: &[("id", "ID"), ("volume", "Volume"), ("created", "CreatedAt")],
};

async fn ls(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let repository = matches.arg(0);
    let volume = matches.text("volume");
    let query = [
        ("from", repository),
        ("volume", volume),
        ("node", matches.text("node")),
    ];
    let answer = list(context, &query, &Credentials::read(matches, repository)?).await?;
    let all = answer.as_array().into_iter().flatten();
    // Newest first.
    let all = all.filter(|one| volume.is_empty() || text(one, "/Volume") == volume);
    let all: Vec<&Value> = all.rev().collect();
    let full = matches.flag("no-trunc");
    let id = |one: &Value| {
        let id = text(one, "/ID");
        id.get(..8).filter(|_| !full).unwrap_or(id).to_owned()
    };
    if matches.flag("quiet") {
        all.iter().for_each(|one| println!("{}", id(one)));
        return Ok(());
    }
    let item = |one: &&Value| {
        let size = |field| bytes_decimal(one[field].as_f64().unwrap_or_default());
        let time = text(one, "/Time");
        let row = Row::from([
            ("ID", id(one)),
            ("Volume", text(one, "/Volume").to_owned()),
            ("Host", text(one, "/Host").to_owned()),
            ("CreatedSince", ago(time)),
            ("CreatedAt", local_text(time)),
            ("Files", one["Files"].to_string()),
            ("Size", size("Size")),
            ("Added", size("Added")),
            ("Status", status_of(one)),
        ]);
        Item::new(row, &json!({}))
    };
    let items: Vec<Item> = all.iter().map(item).collect();
    LIST.print(&Format::read(matches.text("format")), &items)
}
