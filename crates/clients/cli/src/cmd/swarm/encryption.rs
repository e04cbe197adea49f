//! `--encrypt`, and the paths of a node in an encrypted swarm.

use serde_json::{Value, json};
use skep_client::Client;
use skep_objects::ENCRYPT_LABEL;
use skep_objects::encryption::{EncryptionState, EncryptionStatus};

use crate::cmd::typed::get;
use crate::error::CliError;
use crate::grammar::Matches;

/// Returns when all nodes have switched.
pub(in crate::cmd) async fn switch(client: &Client, is_wanted: bool) -> Result<(), CliError> {
    let switched = client
        .post("/swarm/encryption", &json!({"Enabled": is_wanted}))
        .await;
    switched.map(drop).map_err(|error| match error.status {
        Some(404) => CliError::new("--encrypt needs skep, and this daemon is dockerd"),
        _ => error,
    })
}

/// Records in a swarm's spec that it is to stay in plain text. Managers of any program keep the label.
pub(in crate::cmd) fn choose_plain_text(spec: &mut Value) {
    spec["Labels"][ENCRYPT_LABEL] = false.to_string().into();
}

/// Whether `--encrypt=false` was given.
pub(in crate::cmd) fn is_declined(matches: &Matches) -> bool {
    matches.given("encrypt") && !matches.flag("encrypt")
}

/// For `swarm init --encrypt`. The daemon has done it, unless it is dockerd or 0.3.0, or the swarm existed.
pub(in crate::cmd) async fn encrypt_new_swarm(client: &Client) -> Result<(), CliError> {
    switch(client, true).await.map_err(|error| {
        CliError::new(format!(
            "the swarm was created, but is not encrypted: {}. Run `skep swarm update --encrypt` when that is mended",
            error.reason()
        ))
    })
}

/// Has a node test its paths. `None` if the swarm is not encrypted, or the daemon cannot tell.
pub(in crate::cmd) async fn paths_of(client: &Client, node_id: &str) -> Option<EncryptionStatus> {
    let status: EncryptionStatus = get(client, &format!("/nodes/{node_id}/paths")).await.ok()?;
    (status.state != EncryptionState::Off).then_some(status)
}

/// Whether the swarm is encrypted, or is being switched.
pub(in crate::cmd) async fn is_used_by(client: &Client, node_id: &str) -> Result<bool, CliError> {
    match get::<EncryptionStatus>(client, &format!("/nodes/{node_id}/paths")).await {
        Ok(status) => Ok(status.state != EncryptionState::Off),
        // dockerd has no such route.
        Err(error) if error.is_not_found() => Ok(false),
        Err(error) => Err(error),
    }
}
