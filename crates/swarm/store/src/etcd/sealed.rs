//! The encryption of entries and snapshots in etcd's files: SwarmKit's `MaybeEncryptedRecord`.

use prost::Message as _;
use skep_objects::swarmkit::MaybeEncryptedRecord;
use skep_objects::swarmkit::maybe_encrypted_record::Algorithm;

use crate::member_log::RandomBytes;
use crate::seal::{Dek, DekSet, NONCE_LEN, TAG_LEN};

/// Why a record cannot be decrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SealError {
    /// No key fits.
    #[error("it is encrypted with a key that this node does not have")]
    Key,
    #[error("its encryption envelope cannot be decoded")]
    Malformed,
    /// The record of a swarm that runs in FIPS mode.
    #[error("it is encrypted in FIPS mode, which skep does not support")]
    Fips,
}

pub(super) fn open(sealed: &[u8], keys: &DekSet) -> Result<Vec<u8>, SealError> {
    let record = MaybeEncryptedRecord::decode(sealed).map_err(|_| SealError::Malformed)?;
    match Algorithm::try_from(record.algorithm) {
        Ok(Algorithm::None) => return Ok(record.data),
        Ok(Algorithm::SecretboxSalsa20Poly1305) => {}
        Ok(Algorithm::FernetAes128Cbc) => return Err(SealError::Fips),
        Err(_) => return Err(SealError::Malformed),
    }
    let nonce = record.nonce.first_chunk::<NONCE_LEN>();
    let nonce = nonce.ok_or(SealError::Malformed)?;
    let mut data = record.data;
    if data.len() < TAG_LEN {
        return Err(SealError::Malformed);
    }
    // NaCl puts the tag first.
    data.rotate_left(TAG_LEN);
    let opened = keys.iter().find_map(|key| key.open(nonce, &data).ok());
    opened.ok_or(SealError::Key)
}

pub(super) fn seal(plain: &[u8], key: &Dek, random: RandomBytes<'_>) -> Vec<u8> {
    let mut nonce = [0; NONCE_LEN];
    random(&mut nonce);
    let mut data = plain.to_vec();
    key.seal_tail(&nonce, &mut data, 0);
    data.rotate_right(TAG_LEN);
    let record = MaybeEncryptedRecord {
        algorithm: Algorithm::SecretboxSalsa20Poly1305.into(),
        data,
        nonce: nonce.to_vec(),
    };
    record.encode_to_vec()
}
