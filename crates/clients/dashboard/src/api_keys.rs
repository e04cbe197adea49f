//! API keys, which programs use instead of logging in. Only their hashes are stored.

use ring::digest;

use crate::keys::random_key;

/// Lets users and secret scanners recognise a key.
const PREFIX: &str = "skep_";

pub(crate) fn create() -> String {
    format!("{PREFIX}{}", random_key())
}

/// Whether a text is meant as a key.
pub(crate) fn is_key(text: &str) -> bool {
    text.starts_with(PREFIX)
}

/// The stored form of a key. A fast hash is enough, because keys are long and random.
pub(crate) fn hash(key: &str) -> String {
    hex::encode(digest::digest(&digest::SHA256, key.as_bytes()))
}
