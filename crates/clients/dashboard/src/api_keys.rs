//! API keys, which programs use instead of logging in. Only their hashes are stored.

use ring::digest;
use skep_client::api_key::{PREFIX, SwarmRoot};
use skep_client::{CliError, Client};

use crate::keys::random_key;

/// A new key for the swarm of this manager.
pub(crate) async fn create(client: &Client) -> Result<String, CliError> {
    let swarm = client.get("/swarm").await?;
    let root = swarm["TLSInfo"]["TrustRoot"]
        .as_str()
        .and_then(SwarmRoot::from_pem);
    let root = root.ok_or_else(|| CliError::new("the swarm's root certificate cannot be read"))?;
    Ok(root.key(&random_key()))
}

/// Whether a text is meant as a key.
pub(crate) fn is_key(text: &str) -> bool {
    text.starts_with(PREFIX)
}

/// The stored form of a key. A fast hash is enough, because keys are long and random.
pub(crate) fn hash(key: &str) -> String {
    hex::encode(digest::digest(&digest::SHA256, key.as_bytes()))
}
