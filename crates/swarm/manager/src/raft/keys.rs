//! The key that encrypts the raft log. It is in the headers of the node's key file, locked with the
//! swarm's unlock key if there is one.
//!
//! A rotation has two steps, so that after a crash every file on disk still has its key. First the
//! new key is stored as pending, and the log continues with it. When no file uses an older key any
//! more, the new key replaces the old one.

use rand::Rng;
use skep_rpc::{FilesError, Kek, KekError, KeyHeaders, NodeFiles};
use skep_store::raft::RaftNode;
use skep_store::seal::{Dek, DekSet, KEY_LEN};

const DEK: &str = "raft-dek";
const PENDING_DEK: &str = "raft-dek-pending";

/// Why the log's key is not available.
#[derive(Debug, thiserror::Error)]
pub enum DekError {
    /// The key file cannot be read or written.
    #[error(transparent)]
    Files(#[from] FilesError),
    /// The unlock key does not open the header.
    #[error("open the raft key in the node's key file: {0}")]
    Kek(#[from] KekError),
    /// The header's content is not a key.
    #[error("the raft key in the node's key file has {0} bytes instead of {KEY_LEN}")]
    Length(usize),
    /// The member was stopped during the rotation. The next start continues it.
    #[error("the manager stopped before the raft log was re-encrypted")]
    Stopped,
}

/// Reads the keys from the node's key file. Creates one if there is none.
pub fn load_or_create(files: &NodeFiles, kek: Option<&Kek>) -> Result<DekSet, DekError> {
    let mut headers = files.headers()?.unwrap_or_default();
    let current = read(&headers, DEK, kek)?;
    let pending = read(&headers, PENDING_DEK, kek)?;
    match (pending, current) {
        (Some(pending), Some(current)) => Ok(DekSet::new(pending).with_older(current)),
        (Some(only), None) | (None, Some(only)) => Ok(DekSet::new(only)),
        (None, None) => {
            let new = generate();
            headers.seal(DEK, kek, new.as_bytes());
            files.set_headers(&headers, kek)?;
            Ok(DekSet::new(new))
        }
    }
}

/// Encrypts a running member's log with a new key. This is necessary when autolock is turned on,
/// since the old key was readable on disk until then.
pub async fn rotate(files: &NodeFiles, kek: Option<&Kek>, node: &RaftNode) -> Result<(), DekError> {
    let new = generate();
    let mut headers = files.headers()?.unwrap_or_default();
    headers.seal(PENDING_DEK, kek, new.as_bytes());
    files.set_headers(&headers, kek)?;
    if !node.rotate_key(new.clone()).await {
        return Err(DekError::Stopped);
    }
    let mut headers = files.headers()?.unwrap_or_default();
    headers.seal(DEK, kek, new.as_bytes());
    headers.others.remove(PENDING_DEK);
    files.set_headers(&headers, kek)?;
    Ok(())
}

fn read(headers: &KeyHeaders, name: &str, kek: Option<&Kek>) -> Result<Option<Dek>, DekError> {
    let Some(opened) = headers.open(name, kek) else {
        return Ok(None);
    };
    let bytes = opened?;
    let key: [u8; KEY_LEN] = bytes
        .as_slice()
        .try_into()
        .map_err(|_| DekError::Length(bytes.len()))?;
    Ok(Some(Dek::new(key)))
}

fn generate() -> Dek {
    let mut key = [0; KEY_LEN];
    rand::rng().fill_bytes(&mut key);
    Dek::new(key)
}
