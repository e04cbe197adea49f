//! The format of a backup file:
//!
//! ```text
//!  0            8 bytes   "SKEPBAK" and the version of the format, 1
//!  8            4         length h of the header, little endian, at most 64 KiB
//!  12           h         header, JSON: which swarm, node and time; readable without the key
//!  12 + h       24        nonce
//!  36 + h       n         StoreSnapshot (SwarmKit's message), sealed: NaCl secretbox
//!  end - 32     32        SHA-256 over everything before
//! ```
//!
//! The encrypted part repeats the header, so that a changed header is noticed.

use prost::Message;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use skep_objects::ErrorKind;
use skep_objects::swarmkit::{
    MaybeEncryptedRecord, StoreSnapshot, maybe_encrypted_record::Algorithm,
};
use skep_rpc::{Kek, KekError};

const MAGIC: &[u8; 7] = b"SKEPBAK";
const FORMAT_VERSION: u8 = 1;
const MAX_HEADER_BYTES: usize = 64 << 10;
const NONCE_BYTES: usize = 24;
const CHECKSUM_BYTES: usize = 32;

/// The header: what the file is a backup of.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Header {
    /// The swarm's id.
    #[serde(rename = "ClusterID")]
    pub cluster_id: String,
    /// The node that it was taken on.
    #[serde(rename = "NodeID")]
    pub node_id: String,
    /// When the backup was made, in RFC 3339 format.
    pub created: String,
    /// The version of the store.
    pub index: u64,
}

/// Why a backup cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file is not a backup.
    #[error("not a swarm backup: invalid file header")]
    NotABackup,
    /// A newer program wrote the file.
    #[error(
        "backup has format {0}, but this version of skep supports only format {FORMAT_VERSION}: upgrade skep"
    )]
    Version(u8),
    /// The file is shorter than its header says.
    #[error("backup is truncated: it ends at byte {0}")]
    Short(usize),
    /// The checksum does not match.
    #[error("backup is damaged: its checksum does not match its content")]
    Damaged,
    /// The key does not open the backup.
    #[error("backup cannot be opened: invalid key provided")]
    Key,
    /// The backup opens, but its content cannot be decoded.
    #[error("backup contains unreadable data: {0}")]
    Content(String),
}

impl BackupError {
    /// The sort of failure.
    pub fn kind(&self) -> ErrorKind {
        ErrorKind::InvalidArgument
    }
}

/// Writes a backup file.
pub fn seal(header: &Header, snapshot: &StoreSnapshot, key: &Kek) -> Vec<u8> {
    let head = serde_json::to_vec(header).unwrap_or_default();
    let length = u32::try_from(head.len()).unwrap_or(u32::MAX).to_le_bytes();
    let mut plain = length.to_vec();
    plain.extend_from_slice(&head);
    snapshot
        .encode(&mut plain)
        .expect("a vector takes what memory holds");
    let sealed = Kek::seal(Some(key), &plain);
    let mut file = MAGIC.to_vec();
    file.push(FORMAT_VERSION);
    file.extend_from_slice(&length);
    file.extend_from_slice(&head);
    file.extend_from_slice(&sealed.nonce);
    file.extend_from_slice(&sealed.data);
    let sum = Sha256::digest(&file);
    file.extend_from_slice(&sum);
    file
}

/// Reads a backup file. Checks the checksum first, then the seal, then the content.
pub fn open(file: &[u8], key: &Kek) -> Result<(Header, StoreSnapshot), BackupError> {
    let rest = file.strip_prefix(MAGIC).ok_or(BackupError::NotABackup)?;
    let short = || BackupError::Short(file.len());
    let (version, _) = rest.split_first().ok_or_else(short)?;
    if *version != FORMAT_VERSION {
        return Err(BackupError::Version(*version));
    }
    let split = file.len().checked_sub(CHECKSUM_BYTES).ok_or_else(short)?;
    let (body, sum) = file.split_at(split);
    let (head, sealed) = split_head(body.get(MAGIC.len() + 1..).ok_or_else(short)?, &short)?;
    if Sha256::digest(body).as_slice() != sum {
        return Err(BackupError::Damaged);
    }
    let record = MaybeEncryptedRecord {
        algorithm: Algorithm::SecretboxSalsa20Poly1305.into(),
        nonce: sealed.get(..NONCE_BYTES).ok_or_else(short)?.to_vec(),
        data: sealed[NONCE_BYTES..].to_vec(),
    };
    let plain = Kek::open(Some(key), &record).map_err(|error| match error {
        KekError::Wrong | KekError::Malformed | KekError::Locked | KekError::Algorithm(_) => {
            BackupError::Key
        }
    })?;
    let (inner, objects) = split_head(&plain, &short)?;
    if inner != head {
        return Err(BackupError::Damaged);
    }
    let content = |error: String| BackupError::Content(error);
    let header = serde_json::from_slice(head).map_err(|e| content(e.to_string()))?;
    let snapshot = StoreSnapshot::decode(objects).map_err(|e| content(e.to_string()))?;
    Ok((header, snapshot))
}

/// Splits off a length field and that many bytes.
fn split_head<'a>(
    bytes: &'a [u8],
    short: &dyn Fn() -> BackupError,
) -> Result<(&'a [u8], &'a [u8]), BackupError> {
    let (length, rest) = bytes.split_first_chunk::<4>().ok_or_else(short)?;
    let length = usize::try_from(u32::from_le_bytes(*length)).unwrap_or(usize::MAX);
    if length > MAX_HEADER_BYTES || length > rest.len() {
        return Err(short());
    }
    Ok(rest.split_at(length))
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::Cluster;

    use super::*;

    fn made() -> (Vec<u8>, Kek, Header, StoreSnapshot) {
        let header = Header {
            cluster_id: "c1".into(),
            node_id: "n1".into(),
            created: "2026-11-28T00:00:00Z".into(),
            index: 7,
        };
        let snapshot = StoreSnapshot {
            clusters: vec![Cluster {
                id: "c1".into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let key = Kek::generate();
        (seal(&header, &snapshot, &key), key, header, snapshot)
    }

    #[test]
    fn what_was_sealed_is_opened_with_the_key_alone() {
        let (file, key, header, snapshot) = made();
        assert_eq!(open(&file, &key).unwrap(), (header, snapshot));
        assert!(matches!(
            open(&file, &Kek::generate()),
            Err(BackupError::Key)
        ));
    }

    #[test]
    fn every_changed_byte_and_every_cut_is_noticed() {
        let (file, key, ..) = made();
        for at in 0..file.len() {
            let mut changed = file.clone();
            changed[at] ^= 1;
            assert!(open(&changed, &key).is_err(), "byte {at}");
            assert!(open(&file[..at], &key).is_err(), "cut at {at}");
        }
        assert!(matches!(open(b"", &key), Err(BackupError::NotABackup)));
        let mut newer = file;
        newer[7] = 2;
        assert!(matches!(open(&newer, &key), Err(BackupError::Version(2))));
    }
}
