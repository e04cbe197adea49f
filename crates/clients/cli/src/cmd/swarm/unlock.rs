//! `swarm unlock` and `swarm unlock-key`.

use serde_json::json;

use super::update_swarm;
use crate::cmd::objects::{read_hidden_line, text};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::program;

pub(super) async fn unlock(context: &Context, _: &Matches) -> Result<(), CliError> {
    let info = context.client.get("/info").await?;
    match text(&info, "/Swarm/LocalNodeState") {
        "inactive" => return Err(CliError::new("Error: This node is not part of a swarm")),
        "locked" => {}
        _ => return Err(CliError::new("Error: swarm is not locked")),
    }
    let key = read_hidden_line("Enter unlock key: ")?;
    context
        .client
        .post("/swarm/unlock", &json!({"UnlockKey": key.trim()}))
        .await?;
    Ok(())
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
        "To unlock a swarm manager after it restarts, run the `{} swarm unlock`\ncommand and provide the following key:\n\n    {}\n\nRemember to store this key in a password manager, since without it you\nwill not be able to restart the manager.",
        program::name(),
        text(&answer, "/UnlockKey")
    );
    Ok(())
}
