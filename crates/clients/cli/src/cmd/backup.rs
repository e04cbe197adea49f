//! `swarm backup` and `swarm restore`.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use futures::StreamExt as _;
use http::Method;
use http_body_util::BodyStream;
use skep_client::{escape, full, url};
use skep_files::{Durability, NewFile};

use super::objects::text;
use super::repository::post_with_credentials;
use super::servers;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::{Arity, Command, Matches};
use crate::opts::listen_addr;

const KEY_HEADER: &str = "x-skep-backup-key";

pub(super) const COMMANDS: &[Command] = &[
    Command {
        path: "swarm backup",
        aliases: &[],
        usage: "[OPTIONS] [FILE]",
        about: "Back up the swarm's state to an encrypted file",
        arity: Arity::AtMost(1),
        stops_at_argument: false,
        flags: "--key string\n--key-file string\n--password-file string\n-q, --quiet\n--repository string",
        run: |context, matches| Box::pin(backup(context, matches)),
    },
    Command {
        path: "swarm restore",
        aliases: &[],
        usage: "[OPTIONS] [FILE | ssh://[USER@]HOST[:PORT]...]",
        about: "Restore a swarm from a backup: on this node, or with its volumes on new servers",
        arity: Arity::AtLeast(0),
        stops_at_argument: false,
        flags: "
--advertise-addr string
--at string
--beside-docker
--context-name string
--data-path-addr string
--key string
--key-file string
--listen-addr node-addr=0.0.0.0:2377
--password-file string
--program string
--repository string
-y, --yes",
        run: |context, matches| Box::pin(restore(context, matches)),
    },
];

/// Reads the key from the command line or a file. Empty if there is none.
fn backup_key(matches: &Matches) -> Result<String, CliError> {
    match (matches.given_text("key"), matches.given_text("key-file")) {
        (Some(_), Some(_)) => Err(CliError::new("specify only one of --key and --key-file")),
        (Some(key), None) => Ok(key.to_owned()),
        (None, Some(path)) => fs::read_to_string(path)
            .map(|text| text.trim().to_owned())
            .map_err(|error| CliError::new(format!("read {path}: {error}"))),
        (None, None) => Ok(String::new()),
    }
}

/// The repository, if that is given instead of a file.
fn repository(matches: &Matches) -> Result<Option<&str>, CliError> {
    let any = |flags: &[&str]| flags.iter().any(|flag| matches.given(flag));
    match (matches.arg(0), matches.text("repository")) {
        ("", "") => Err(CliError::new("specify a file, or --repository")),
        (_, "") if any(&["password-file"]) => {
            Err(CliError::new("--password-file needs --repository"))
        }
        (_, "") => Ok(None),
        ("", repository) if !any(&["key", "key-file"]) => Ok(Some(repository)),
        _ => Err(CliError::new("--repository takes neither a file nor a key")),
    }
}

async fn backup(context: &Context, matches: &Matches) -> Result<(), CliError> {
    if let Some(repository) = repository(matches)? {
        let path = url("/swarm/backup", &[("to", repository)]);
        let made = post_with_credentials(context, matches, (repository, true), &path).await?;
        println!("{}", text(&made, "/ID"));
        if let Some(warning) = made["Warning"].as_str() {
            context.warn(&format!("WARNING: {warning}"));
        }
        return match matches.flag("quiet") {
            true => Ok(()),
            false => name_volumes_without_backup(context).await,
        };
    }
    let path = PathBuf::from(&matches.args()[0]);
    if path.exists() {
        return Err(CliError::new(format!(
            "{}: file exists: refusing to overwrite it",
            path.display()
        )));
    }
    let key = backup_key(matches)?;
    let headers = if key.is_empty() {
        vec![]
    } else {
        vec![(KEY_HEADER, key.as_str())]
    };
    let answer = context
        .client
        .send(Method::POST, "/swarm/backup", &headers, full(""))
        .await?;
    let made = answer
        .headers()
        .get(KEY_HEADER)
        .and_then(|value| value.to_str().ok())
        .map(str::to_owned);
    let bytes = write_whole_file(&path, answer.into_body()).await?;
    if matches.flag("quiet") {
        if let Some(made) = made {
            println!("{made}");
        }
        return Ok(());
    }
    println!("Swarm backup written to {} ({bytes} bytes)", path.display());
    match made {
        Some(made) => println!(
            "\nThe backup is encrypted with this key and cannot be restored without it. Store the key \
             separately from the file:\n\n    {made}\n"
        ),
        None if key.is_empty() => println!("The backup is encrypted with the swarm's unlock key."),
        None => {}
    }
    name_volumes_without_backup(context).await
}

async fn name_volumes_without_backup(context: &Context) -> Result<(), CliError> {
    let missing = volumes_without_backup(context).await?;
    if !missing.is_empty() {
        println!(
            "\nThe backup does not include volumes. These volumes have no backup (see `volume backup`): {}",
            missing.join(", ")
        );
    }
    Ok(())
}

/// Named volumes that were never backed up; local ones with their nodes.
async fn volumes_without_backup(context: &Context) -> Result<Vec<String>, CliError> {
    let nodes = context.client.get("/nodes").await?;
    let mut missing = Vec::new();
    // Several nodes list a replicated volume. A backup on any of them counts.
    let mut replicated = BTreeMap::<String, bool>::new();
    for node in nodes.as_array().into_iter().flatten() {
        let host = text(node, "/Description/Hostname");
        let path = format!("/nodes/{}/engine/volumes", escape(text(node, "/ID")));
        let Ok(answer) = context.client.get(&path).await else {
            missing.push(format!("perhaps any on {host}, which cannot be asked"));
            continue;
        };
        for volume in answer["Volumes"].as_array().into_iter().flatten() {
            let name = text(volume, "/Name");
            let has_backup = !volume["Status"]["Backup"]["Last"].is_null();
            // A replica that is being created or removed may have no status.
            let copies = text(volume, "/Options/copies");
            if text(volume, "/Driver") == "skep" && !matches!(copies, "" | "1") {
                *replicated.entry(name.to_owned()).or_default() |= has_backup;
            } else if !has_backup
                && volume["Labels"]["com.docker.volume.anonymous"].is_null()
                && volume["ClusterVolume"].is_null()
            {
                missing.push(format!("{name} on {host}"));
            }
        }
    }
    replicated.retain(|_, has_backup| !*has_backup);
    missing.extend(replicated.into_keys());
    Ok(missing)
}

/// The file gets its name when it is complete and on disk.
async fn write_whole_file(path: &Path, body: hyper::body::Incoming) -> Result<u64, CliError> {
    let failed =
        |error: &dyn std::fmt::Display| CliError::new(format!("write {}: {error}", path.display()));
    let mut file = NewFile::create(path, 0o600).map_err(|e| failed(&e))?;
    let mut bytes = 0;
    let mut frames = BodyStream::new(body);
    while let Some(frame) = frames.next().await {
        let frame = frame.map_err(|e| failed(&e))?;
        if let Ok(data) = frame.into_data() {
            bytes += data.len() as u64;
            file.write_all(&data).map_err(|e| failed(&e))?;
        }
    }
    file.commit(Durability::Full).map_err(|e| failed(&e))?;
    Ok(bytes)
}

async fn restore_from_file(
    context: &Context,
    matches: &Matches,
    path: &str,
) -> Result<(), CliError> {
    if matches.given("at") {
        return Err(CliError::new("--at needs --repository"));
    }
    let key = backup_key(matches)?;
    if key.is_empty() {
        return Err(CliError::new(
            "the backup needs the key that `swarm backup` printed, or the swarm's unlock \
             key: pass it with --key or --key-file",
        ));
    }
    let name = matches.arg(0);
    let file = fs::read(name).map_err(|error| CliError::new(format!("read {name}: {error}")))?;
    let headers = [
        (KEY_HEADER, key.as_str()),
        ("content-type", "application/octet-stream"),
    ];
    let sent = context
        .client
        .send(Method::POST, path, &headers, full(file));
    sent.await.map(drop)
}

async fn restore(context: &Context, matches: &Matches) -> Result<(), CliError> {
    if matches.arg(0).starts_with("ssh://") {
        return servers::restore_swarm(context, matches).await;
    }
    let for_servers = ["beside-docker", "context-name", "program", "yes"];
    if let Some(flag) = for_servers.into_iter().find(|flag| matches.given(flag)) {
        return Err(CliError::new(format!(
            "--{flag} needs servers: ssh://HOST..."
        )));
    }
    if matches.args().len() > 1 {
        return Err(CliError::new("specify one file, or servers as ssh://HOST"));
    }
    let listen = listen_addr(matches)?;
    let query = [
        ("listenAddr", listen.as_str()),
        ("advertiseAddr", matches.text("advertise-addr")),
        ("dataPathAddr", matches.text("data-path-addr")),
        ("from", matches.text("repository")),
        ("id", matches.text("at")),
    ];
    let path = url("/swarm/restore", &query);
    match repository(matches)? {
        Some(repository) => {
            post_with_credentials(context, matches, (repository, false), &path).await?;
        }
        None => restore_from_file(context, matches, &path).await?,
    }
    let info = context.client.get("/info").await?;
    let node = info["Swarm"]["NodeID"].as_str().unwrap_or_default();
    println!("Swarm restored: current node ({node}) is now its only manager.");
    println!(
        "\nWorkers reconnect automatically if this manager has the address of a previous manager.\n\
         The old managers were removed: make them leave (`swarm leave --force`) and join again."
    );
    Ok(())
}
