//! Why a file cannot be decrypted.

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SopsError {
    #[error("it is not a valid SOPS file in the dotenv, JSON, YAML or binary format")]
    Malformed,
    #[error("it has no age recipient, and other kinds of keys and key groups are not supported")]
    NoAgeRecipient,
    #[error("it is not encrypted for the key {public_keys}")]
    WrongKey { public_keys: String },
    #[error("it was changed after it was encrypted: edit it only with sops")]
    Modified,
    #[error("no line begins with a valid AGE-SECRET-KEY-1")]
    NoKey,
}
