//! `volume backup`, `volume backup check`, `volume restore` and `volume backups`.

use std::env;
use std::io::{IsTerminal as _, Read as _};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use futures::StreamExt as _;
use http::Method;
use serde_json::{Map, Value, json};
use skep_client::{escape, json_lines, url};

use crate::cmd::image::show_progress;
use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::{CliError, ErrorCause, cause_of};
use crate::grammar::{Arity, Command, Matches, command};
use crate::output::{Format, Item, List, Row, ago, bytes_decimal, local_text, moment};
use crate::prompt::{Echo, prompt};

const CREDENTIALS_HEADER: &str = "x-skep-backup-credentials";
const PASSWORD: &str = "RESTIC_PASSWORD";
/// The repository's credentials, in the variables that restic and the AWS tools use.
const VARIABLES: [&str; 8] = [
    PASSWORD,
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "AWS_REGION",
    "AWS_DEFAULT_REGION",
    "AWS_ENDPOINT_URL",
    "AWS_ENDPOINT_URL_S3",
];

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
];

/// The repository's credentials, from the environment, a file or the terminal. The daemon supplies any that are
/// missing.
struct Credentials {
    found: Map<String, Value>,
    /// The password was typed, and may have a typo.
    is_typed: bool,
}

impl Credentials {
    fn read(matches: &Matches, repository: &str) -> Result<Self, CliError> {
        let mut found = Map::new();
        for name in VARIABLES {
            if let Some(value) = env::var(name).ok().filter(|value| !value.is_empty()) {
                found.insert(name.to_owned(), value.into());
            }
        }
        let file = matches.given_text("password-file").map(str::to_owned);
        if let Some(path) = file.or_else(|| env::var("RESTIC_PASSWORD_FILE").ok()) {
            found.insert(PASSWORD.to_owned(), read_password(&path)?.into());
        }
        let is_asked = !found.contains_key(PASSWORD) && !repository.is_empty();
        let is_typed = is_asked && std::io::stdin().is_terminal();
        if is_typed {
            let password = prompt("Repository password: ", Echo::Off)?;
            found.insert(PASSWORD.to_owned(), password.into());
        }
        Ok(Self { found, is_typed })
    }

    /// Asks to confirm the password of a new repository, where a typo would go unnoticed.
    async fn confirm(&self, context: &Context, repository: &str) -> Result<(), CliError> {
        let is_new = self.is_typed
            && list(context, &[("from", repository)], self)
                .await
                .is_err_and(|it| it.is_not_found() && cause_of(&it) != ErrorCause::NoRoute);
        if is_new && self.found[PASSWORD] != prompt("Confirm password: ", Echo::Off)? {
            return Err(CliError::new("the passwords do not match"));
        }
        Ok(())
    }

    fn header(&self) -> String {
        BASE64_STANDARD.encode(Value::Object(self.found.clone()).to_string())
    }
}

fn read_password(path: &str) -> Result<String, CliError> {
    let mut text = String::new();
    let read = match path {
        "-" => std::io::stdin().read_to_string(&mut text).map(drop),
        path => std::fs::read_to_string(path).map(|read| text = read),
    };
    read.map_err(|error| CliError::new(format!("read {path}: {error}")))?;
    match text.trim_end_matches(['\r', '\n']) {
        "" => Err(CliError::new(format!("password file {path} is empty"))),
        password => Ok(password.to_owned()),
    }
}

/// Sends a request about a repository, with its credentials. `may_create` has a new password confirmed.
pub(in crate::cmd) async fn post_with_credentials(
    context: &Context,
    matches: &Matches,
    (repository, may_create): (&str, bool),
    path: &str,
) -> Result<Value, CliError> {
    let given = Credentials::read(matches, repository)?;
    if may_create {
        given.confirm(context, repository).await?;
    }
    let credentials = given.header();
    let headers = [(CREDENTIALS_HEADER, credentials.as_str())];
    let answer = context.client.json_with(Method::POST, path, None, &headers);
    answer.await
}

/// Sends a request whose answer comes in lines, shows these, and returns the backup that the last one has.
async fn follow(
    context: &Context,
    path: &str,
    credentials: &str,
    quiet: bool,
) -> Result<Value, CliError> {
    let headers = [(CREDENTIALS_HEADER, credentials)];
    let answer = context.client.stream(Method::POST, path, &headers, None);
    let mut backup = Value::Null;
    let lines = json_lines(answer.await?).inspect(|line| {
        if let Ok(line) = line
            && line["aux"].is_object()
        {
            backup = line["aux"].clone();
        }
    });
    show_progress(lines, quiet, true).await?;
    Ok(backup)
}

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
    let moment = match matches.text("at") {
        "" => String::new(),
        // An id, or a time.
        text => moment(text).unwrap_or_else(|| text.to_owned()),
    };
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

async fn list(
    context: &Context,
    query: &[(&str, &str)],
    given: &Credentials,
) -> Result<Value, CliError> {
    let path = url("/backups", query);
    let credentials = given.header();
    let headers = [(CREDENTIALS_HEADER, credentials.as_str())];
    let answer = context.client.json_with(Method::GET, &path, None, &headers);
    answer.await
}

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
        let status = match one["Incomplete"] == true {
            true => "incomplete",
            false if one["Damaged"] == true => "damaged",
            false => "complete",
        };
        let row = Row::from([
            ("ID", id(one)),
            ("Volume", text(one, "/Volume").to_owned()),
            ("Host", text(one, "/Host").to_owned()),
            ("CreatedSince", ago(time)),
            ("CreatedAt", local_text(time)),
            ("Files", one["Files"].to_string()),
            ("Size", size("Size")),
            ("Added", size("Added")),
            ("Status", status.to_owned()),
        ]);
        Item::new(row, &json!({}))
    };
    let items: Vec<Item> = all.iter().map(item).collect();
    LIST.print(&Format::read(matches.text("format")), &items)
}
