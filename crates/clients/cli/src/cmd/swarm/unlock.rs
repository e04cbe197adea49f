//! `swarm unlock` and `swarm unlock-key`.

use std::time::Duration;

use futures::future::join_all;
use serde_json::{Value, json};
use skep_client::{Client, Endpoint, Servers};

use super::update_swarm;
use crate::cmd::objects::{read_hidden_line, text};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::program;

/// A manager that hangs must not keep the others locked.
const INFO_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn unlock(context: &Context, _: &Matches) -> Result<(), CliError> {
    if let Endpoint::Servers(managers) = context.client.endpoint()? {
        return unlock_all(managers).await;
    }
    let info = context.client.get("/info").await?;
    match text(&info, "/Swarm/LocalNodeState") {
        "inactive" => return Err(CliError::new("Error: This node is not part of a swarm")),
        "locked" => {}
        _ => return Err(CliError::new("Error: swarm is not locked")),
    }
    context
        .client
        .post("/swarm/unlock", &read_key()?)
        .await
        .map(drop)
}

fn read_key() -> Result<Value, CliError> {
    Ok(json!({"UnlockKey": read_hidden_line("Enter unlock key: ")?.trim()}))
}

/// All at once, because each may wait for a quorum.
async fn unlock_all(managers: &Servers) -> Result<(), CliError> {
    let if_locked = async |url: &String| {
        let client = Client::new(Ok(Endpoint::Servers(Servers::one(url))), None, Vec::new());
        let info = tokio::time::timeout(INFO_TIMEOUT, client.get("/info"))
            .await
            .unwrap_or_else(|_| Err(CliError::new(format!("{url}: timed out"))))
            .inspect_err(|error| eprintln!("WARNING: {error}"))
            .ok()?;
        (info["Swarm"]["LocalNodeState"] == "locked").then(|| (url.clone(), client))
    };
    let locked = join_all(managers.urls().iter().map(if_locked)).await;
    if locked.iter().all(Option::is_none) {
        return Err(CliError::new("Error: no manager that answers is locked"));
    }
    let key = read_key()?;
    let unlocks = locked.iter().flatten().map(async |(url, client)| {
        let answer = client.post("/swarm/unlock", &key).await;
        answer.map_err(|error| CliError::new(format!("{url}: {}", error.reason())))?;
        println!("Unlocked {url}");
        Ok(())
    });
    join_all(unlocks).await.into_iter().collect()
}

pub(super) async fn unlock_key(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let quiet = matches.flag("quiet");
    if matches.flag("rotate") {
        let swarm = context.client.get("/swarm").await?;
        if swarm["Spec"]["EncryptionConfig"]["AutoLockManagers"] != true {
            return Err(CliError::new(
                "cannot rotate because autolock is not turned on",
            ));
        }
        update_swarm(context, &[("rotateManagerUnlockKey", "true")], |_| Ok(())).await?;
        if !quiet {
            println!("Successfully rotated manager unlock key.\n");
        }
    }
    let answer = context.client.get("/swarm/unlockkey").await?;
    let key = text(&answer, "/UnlockKey");
    if key.is_empty() {
        return Err(CliError::new("no unlock key is set"));
    }
    if quiet {
        println!("{key}");
        return Ok(());
    }
    print_unlock_key(context).await
}

pub(in crate::cmd) async fn print_unlock_key(context: &Context) -> Result<(), CliError> {
    let answer = context.client.get("/swarm/unlockkey").await?;
    println!(
        "A manager that restarts is locked until you run `{} swarm unlock`\non it, and enter this key:\n\n    {}\n\nKeep the key in a safe place outside the swarm. If it is lost,\nlocked managers stay locked.",
        program::name(),
        text(&answer, "/UnlockKey")
    );
    Ok(())
}
