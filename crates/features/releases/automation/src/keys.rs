//! The age key with which a stack decrypts the SOPS files of its repository.

use serde::{Deserialize, Serialize};
use skep_manager::support::ControlError;
use skep_releases::triggers::{record_name, record_of};
use skep_sops::Keys;
use skep_store::Tx;
use skep_store::records::{Json, Record};

/// The private key. Nothing removes it, because files in Git stay encrypted for it.
#[derive(Serialize, Deserialize)]
pub struct StackKey(pub String);

impl Record for StackKey {
    const KIND: &str = "skep.stack-key";
    type Encoding = Json;
}

/// Stores `new` unless the stack has a key. Returns the public part.
pub fn ensure(tx: &mut Tx, stack: &str, new: String) -> Result<String, ControlError> {
    let key = record_of::<StackKey>(tx, stack)?.unwrap_or(StackKey(new));
    key.put_as(tx, &record_name::<StackKey>(stack))?;
    let keys = Keys::parse(&key.0).map_err(|error| {
        ControlError::Invalid(format!("the key of stack {stack} is damaged: {error}"))
    })?;
    Ok(keys.public())
}
