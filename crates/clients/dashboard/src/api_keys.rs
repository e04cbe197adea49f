//! Keys that machines show in place of a sign-in. Only their hashes are kept.

use ring::digest;

use crate::keys::random_key;

/// By this people and scanners tell what they have found.
const PREFIX: &str = "skep_";

pub(crate) fn create() -> String {
    format!("{PREFIX}{}", random_key())
}

/// Whether a text is meant as a key.
pub(crate) fn is_key(text: &str) -> bool {
    text.starts_with(PREFIX)
}

/// What is kept of a key. It is long and random, so that nobody finds it by trying.
pub(crate) fn hash(key: &str) -> String {
    hex::encode(digest::digest(&digest::SHA256, key.as_bytes()))
}
