//! Encryption of files: NaCl secretbox (XSalsa20-Poly1305), as in SwarmKit's managers.
//!
//! The data encryption key (DEK) encrypts the log and the snapshots. The caller keeps it, in the headers of
//! the node's key file.

use std::fmt;

use crypto_secretbox::aead::AeadInPlace;
use crypto_secretbox::{KeyInit, XSalsa20Poly1305};
use sha2::{Digest, Sha256};

/// Bytes of a key.
pub const KEY_LEN: usize = 32;
/// Bytes of a nonce. Random nonces of this length practically never repeat.
pub(crate) const NONCE_LEN: usize = 24;
/// Bytes that the encryption adds.
pub(crate) const TAG_LEN: usize = 16;

/// A data encryption key.
#[derive(Clone, PartialEq, Eq)]
pub struct Dek([u8; KEY_LEN]);

/// The keys for the files on disk. The current one is first.
///
/// There are several while a rotation is in progress.
#[derive(Debug, Clone)]
pub struct DekSet {
    current: Dek,
    others: Vec<Dek>,
}

/// The key is wrong, or the data was changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct UnsealError;

impl Dek {
    /// Creates a key from bytes, which should be random.
    pub fn new(bytes: [u8; KEY_LEN]) -> Self {
        Dek(bytes)
    }

    /// The bytes, for the key file.
    pub fn as_bytes(&self) -> &[u8; KEY_LEN] {
        &self.0
    }

    /// Identifies the key without revealing it, so that a wrong key is not mistaken for damage.
    pub(crate) fn fingerprint(&self) -> [u8; 8] {
        let digest = Sha256::new()
            .chain_update(b"skep dek fingerprint")
            .chain_update(self.0);
        let mut id = [0; 8];
        id.copy_from_slice(&digest.finalize()[..8]);
        id
    }

    /// Encrypts `buffer` in place from byte `from` on, and appends the tag.
    pub(crate) fn seal_tail(&self, nonce: &[u8; NONCE_LEN], buffer: &mut Vec<u8>, from: usize) {
        let cipher = XSalsa20Poly1305::new(&self.0.into());
        let tag = cipher.encrypt_in_place_detached(nonce.into(), b"", &mut buffer[from..]);
        let tag = tag.expect("a secretbox holds more than memory does");
        buffer.extend_from_slice(&tag);
    }

    /// Decrypts the data from [`Dek::seal_tail`].
    pub(crate) fn open(
        &self,
        nonce: &[u8; NONCE_LEN],
        data: &[u8],
    ) -> Result<Vec<u8>, UnsealError> {
        let cipher = XSalsa20Poly1305::new(&self.0.into());
        let split = data.len().checked_sub(TAG_LEN).ok_or(UnsealError)?;
        let (sealed, tag) = data.split_at(split);
        let mut plain = sealed.to_vec();
        cipher
            .decrypt_in_place_detached(nonce.into(), b"", &mut plain, tag.into())
            .map_err(|_| UnsealError)?;
        Ok(plain)
    }
}

impl fmt::Debug for Dek {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Dek(..)")
    }
}

impl DekSet {
    /// Creates a set with one key.
    pub fn new(current: Dek) -> Self {
        DekSet {
            current,
            others: Vec::new(),
        }
    }

    /// Adds a key for older files.
    #[must_use]
    pub fn with_older(mut self, key: Dek) -> Self {
        self.others.push(key);
        self
    }

    /// The key for new files.
    pub fn current(&self) -> &Dek {
        &self.current
    }

    /// Makes another key the current one. The others remain for reading.
    pub(crate) fn rotate(&mut self, key: Dek) {
        if key != self.current {
            let old = std::mem::replace(&mut self.current, key);
            self.others.push(old);
        }
    }

    /// All keys, the current one first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Dek> {
        std::iter::once(&self.current).chain(&self.others)
    }

    /// The key with this fingerprint.
    pub(crate) fn find(&self, fingerprint: [u8; 8]) -> Option<&Dek> {
        self.iter().find(|key| key.fingerprint() == fingerprint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_byte_is_noticed() {
        let key = Dek::new([3; KEY_LEN]);
        let nonce = [9; NONCE_LEN];
        let mut buffer = b"head and body".to_vec();
        key.seal_tail(&nonce, &mut buffer, 4);
        assert_eq!(&buffer[..4], b"head");
        assert_eq!(key.open(&nonce, &buffer[4..]).unwrap(), b" and body");
        buffer[6] ^= 1;
        assert_eq!(key.open(&nonce, &buffer[4..]), Err(UnsealError));
    }
}
