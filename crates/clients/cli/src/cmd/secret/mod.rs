//! `secret` and `config`: data for services.

mod list;
mod pretty;

use std::io::Read as _;

use base64::Engine as _;
use serde_json::{Value, json};
use skep_client::escape;

use self::list::ls;
use self::pretty::pretty;
use super::objects::{TemplateRules, each, inspect, text};
use super::rollout::Rollout;
use super::versions;
use crate::context::Context;
use crate::error::{CliError, io_text, join};
use crate::grammar::{Arity, Command, Matches, command};
use crate::opts::labels;

struct ObjectKind {
    name: &'static str,
    path: &'static str,
    max_bytes: u64,
    format_setting: &'static str,
    shown: TemplateRules,
}

const SECRET: ObjectKind = ObjectKind {
    name: "secret",
    path: "/secrets",
    max_bytes: 500 << 10,
    format_setting: "secretFormat",
    shown: TemplateRules::of_swarm(|_| "swarm.Secret", true),
};

const CONFIG: ObjectKind = ObjectKind {
    name: "config",
    path: "/configs",
    max_bytes: 1000 << 10,
    format_setting: "configFormat",
    shown: TemplateRules::of_swarm(|_| "swarm.Config", true),
};

const LS_FLAGS: &str = "-f, --filter filter\n--format string\n-q, --quiet\n--versions";

const UPDATE_FLAGS: &str =
    "-d, --detach\n-l, --label list\n--no-rollback\n-q, --quiet\n--template-driver string";

const INSPECT_FLAGS: &str = "-f, --format string\n--pretty";

pub(super) const COMMANDS: &[Command] = &[
    command(
        "secret create",
        &[],
        "[OPTIONS] SECRET [file|-]",
        "Store a file or standard input as a secret",
        Arity::Between(1, 2),
        "-d, --driver string\n-l, --label list\n--template-driver string",
        |c, m| Box::pin(create(c, m, &SECRET)),
    ),
    command(
        "secret inspect",
        &[],
        "[OPTIONS] SECRET [SECRET...]",
        "Show the details of secrets",
        Arity::AtLeast(1),
        INSPECT_FLAGS,
        |c, m| Box::pin(show(c, m, &SECRET)),
    ),
    command(
        "secret ls",
        &["secret list"],
        "[OPTIONS]",
        "Show the swarm's secrets, without their values",
        Arity::None,
        LS_FLAGS,
        |c, m| Box::pin(ls(c, m, &SECRET)),
    ),
    command(
        "secret rm",
        &["secret remove"],
        "SECRET [SECRET...]",
        "Delete secrets",
        Arity::AtLeast(1),
        "",
        |c, m| Box::pin(rm(c, m, &SECRET)),
    ),
    command(
        "secret update",
        &[],
        "[OPTIONS] SECRET file|-",
        "Change the content of a secret, and roll it out to the services that use it",
        Arity::Exactly(2),
        UPDATE_FLAGS,
        |c, m| Box::pin(update(c, m, &SECRET)),
    ),
    command(
        "config create",
        &[],
        "[OPTIONS] CONFIG file|-",
        "Store a file or standard input as a config",
        Arity::Exactly(2),
        "-l, --label list\n--template-driver string",
        |c, m| Box::pin(create(c, m, &CONFIG)),
    ),
    command(
        "config inspect",
        &[],
        "[OPTIONS] CONFIG [CONFIG...]",
        "Show the details of configs",
        Arity::AtLeast(1),
        INSPECT_FLAGS,
        |c, m| Box::pin(show(c, m, &CONFIG)),
    ),
    command(
        "config ls",
        &["config list"],
        "[OPTIONS]",
        "Show the swarm's configs",
        Arity::None,
        LS_FLAGS,
        |c, m| Box::pin(ls(c, m, &CONFIG)),
    ),
    command(
        "config rm",
        &["config remove"],
        "CONFIG [CONFIG...]",
        "Delete configs",
        Arity::AtLeast(1),
        "",
        |c, m| Box::pin(rm(c, m, &CONFIG)),
    ),
    command(
        "config update",
        &[],
        "[OPTIONS] CONFIG file|-",
        "Change the content of a config, and roll it out to the services that use it",
        Arity::Exactly(2),
        UPDATE_FLAGS,
        |c, m| Box::pin(update(c, m, &CONFIG)),
    ),
];

async fn create(context: &Context, matches: &Matches, kind: &ObjectKind) -> Result<(), CliError> {
    let mut body = json!({"Name": matches.arg(0), "Labels": labels(&[], matches.list("label"))?});
    let driver = matches.text("driver");
    match (driver.is_empty(), matches.arg(1)) {
        (false, "") => body["Driver"] = json!({"Name": driver}),
        (false, _) => {
            return Err(CliError::new(
                "When using secret driver secret data must be empty",
            ));
        }
        (true, "") => return Err(CliError::new("secret file is required")),
        (true, file) => {
            body["Data"] = base64::engine::general_purpose::STANDARD
                .encode(read_content(file, kind)?)
                .into();
        }
    }
    if let Some(driver) = matches.given_text("template-driver") {
        body["Templating"] = json!({"Name": driver});
    }
    let answer = context
        .client
        .post(&format!("{}/create", kind.path), &body)
        .await?;
    println!("{}", text(&answer, "/ID"));
    Ok(())
}

async fn update(context: &Context, matches: &Matches, kind: &ObjectKind) -> Result<(), CliError> {
    let data = read_content(matches.arg(1), kind)?;
    let mut body = json!({
        "Labels": labels(&[], matches.list("label"))?,
        "Data": base64::engine::general_purpose::STANDARD.encode(data),
    });
    if let Some(driver) = matches.given_text("template-driver") {
        body["Templating"] = json!({"Name": driver});
    }
    let rollout = Rollout {
        context,
        kind: kind.name,
        name: matches.arg(0),
        detach: matches.flag("detach"),
        quiet: matches.flag("quiet"),
        keeps_failed: matches.flag("no-rollback"),
    };
    rollout.run(body).await
}

fn read_content(file: &str, kind: &ObjectKind) -> Result<Vec<u8>, CliError> {
    let refused = |why: String| {
        let text = format!("error reading from {file}: {why}");
        CliError::new(match kind.name {
            "config" => format!("Error reading content from \"{file}\": {text}"),
            _ => text,
        })
    };
    // One byte more than is allowed: the daemon then says what the limit is.
    let limit = kind.max_bytes * 2 + 1;
    let mut data = Vec::new();
    if file == "-" {
        std::io::stdin().take(limit).read_to_end(&mut data)?;
    } else {
        let of_file = |error: std::io::Error| refused(format!("open {file}: {}", io_text(&error)));
        std::fs::File::open(file)
            .map_err(of_file)?
            .take(limit)
            .read_to_end(&mut data)
            .map_err(of_file)?;
    }
    if data.is_empty() {
        return Err(refused("data is empty".to_owned()));
    }
    Ok(data)
}

async fn show(context: &Context, matches: &Matches, kind: &ObjectKind) -> Result<(), CliError> {
    let find = |name: &str| {
        let name = name.to_owned();
        async move { newest(context, kind, &name).await }
    };
    if !matches.flag("pretty") {
        return inspect(matches.args(), matches.text("format"), kind.shown, find).await;
    }
    if !matches.text("format").is_empty() {
        return Err(CliError::new(
            "--format is incompatible with human friendly format",
        ));
    }
    let mut errors = Vec::new();
    for name in matches.args() {
        match find(name).await {
            Ok(object) => print!("{}", pretty(&object, kind)),
            Err(error) => errors.push(error),
        }
    }
    join(errors)
}

/// Finds an object by id or name. A name without a version means the newest.
async fn newest(context: &Context, kind: &ObjectKind, name: &str) -> Result<Value, CliError> {
    let path = format!("{}/{}", kind.path, escape(name));
    let found = context.client.get(&path).await;
    let is_plain =
        |object: &Value| versions::versionless_name(object) == text(object, "/Spec/Name");
    match found {
        // An id, or the name of one version, means that one.
        Ok(object) if text(&object, "/Spec/Name") != name || !is_plain(&object) => Ok(object),
        Err(error) if !error.is_not_found() => Err(error),
        found => match versions::newest(context, kind.name, name).await? {
            Some(version) => Ok(version.object),
            None => found,
        },
    }
}

async fn rm(context: &Context, matches: &Matches, kind: &ObjectKind) -> Result<(), CliError> {
    each(matches.args(), |name| async move {
        // All versions of a name go, the newest first: one that is in use keeps the older ones too.
        let mut all = versions::versions(context, kind.name, name).await?;
        if all.iter().all(|version| version.name() == name) {
            all.clear();
            let path = format!("{}/{}", kind.path, escape(name));
            context.client.delete(&path).await?;
        }
        while let Some(version) = all.pop() {
            let path = format!("{}/{}", kind.path, version.id());
            context.client.delete(&path).await?;
        }
        println!("{name}");
        Ok(())
    })
    .await
}
