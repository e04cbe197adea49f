//! Encrypts what a repository stores: AES-256 in counter mode, and Poly1305-AES over the result.
//!
//! ```text
//! 16 random bytes | encrypted content | 16 bytes that tell whether anything was changed
//! ```

use aes::cipher::{BlockCipherEncrypt as _, KeyInit as _};
use aes::{Aes128, Aes256};
use ctr::Ctr128BE;
use ctr::cipher::{KeyIvInit as _, StreamCipher as _};
use poly1305::Poly1305;
use ring::rand::{SecureRandom as _, SystemRandom};
use serde::{Deserialize, Serialize};

use super::base64_bytes;

const NONCE: usize = 16;
const TAG: usize = 16;
/// How much longer encrypted content is.
pub const OVERHEAD: usize = NONCE + TAG;

/// The content was changed, or encrypted with another key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AuthenticationFailed;

/// An encryption key. It has no `Debug`.
#[expect(missing_debug_implementations, reason = "a key must not reach a log")]
#[derive(Clone, Serialize, Deserialize)]
pub struct CryptoKey {
    mac: MacKey,
    #[serde(with = "base64_bytes")]
    encrypt: [u8; 32],
}

#[derive(Clone, Serialize, Deserialize)]
struct MacKey {
    #[serde(with = "base64_bytes")]
    k: [u8; 16],
    #[serde(with = "base64_bytes")]
    r: [u8; 16],
}

/// Cryptographically secure random bytes.
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    let filled = SystemRandom::new().fill(&mut bytes);
    // The kernel always answers once it has booted.
    assert!(filled.is_ok(), "the kernel gives no random bytes");
    bytes
}

impl CryptoKey {
    pub fn random() -> Self {
        Self::of(&random())
    }

    /// From the bytes that were derived from a password.
    pub fn of(bytes: &[u8; 64]) -> Self {
        let (mut encrypt, mut k, mut r) = ([0; 32], [0; 16], [0; 16]);
        encrypt.copy_from_slice(&bytes[..32]);
        k.copy_from_slice(&bytes[32..48]);
        r.copy_from_slice(&bytes[48..]);
        Self {
            mac: MacKey { k, r },
            encrypt,
        }
    }

    /// Appends the encrypted content.
    pub fn encrypt_into(&self, content: &[u8], out: &mut Vec<u8>) {
        let nonce: [u8; NONCE] = random();
        out.reserve(content.len() + OVERHEAD);
        out.extend_from_slice(&nonce);
        let start = out.len();
        out.extend_from_slice(content);
        self.stream(&nonce).apply_keystream(&mut out[start..]);
        let tag = self.tag(&nonce, &out[start..]);
        out.extend_from_slice(&tag);
    }

    pub fn encrypt(&self, content: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        self.encrypt_into(content, &mut out);
        out
    }

    pub fn decrypt(&self, encrypted: &[u8]) -> Result<Vec<u8>, AuthenticationFailed> {
        let (nonce, rest) = encrypted
            .split_first_chunk::<NONCE>()
            .ok_or(AuthenticationFailed)?;
        let (content, tag) = rest.split_last_chunk::<TAG>().ok_or(AuthenticationFailed)?;
        let expected = self.tag(nonce, content);
        let differs = expected
            .iter()
            .zip(tag)
            .fold(0, |sum, (a, b)| sum | (a ^ b));
        if differs != 0 {
            return Err(AuthenticationFailed);
        }
        let mut content = content.to_vec();
        self.stream(nonce).apply_keystream(&mut content);
        Ok(content)
    }

    fn stream(&self, nonce: &[u8; NONCE]) -> Ctr128BE<Aes256> {
        Ctr128BE::new(&self.encrypt.into(), &(*nonce).into())
    }

    fn tag(&self, nonce: &[u8; NONCE], content: &[u8]) -> [u8; TAG] {
        let mut pad = (*nonce).into();
        Aes128::new(&self.mac.k.into()).encrypt_block(&mut pad);
        let mut key = [0; 32];
        key[..16].copy_from_slice(&self.mac.r);
        key[16..].copy_from_slice(&pad);
        Poly1305::new(&key.into()).compute_unpadded(content).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_changed_is_not_opened() {
        let key = CryptoKey::random();
        for length in [0, 1, 16, 100] {
            let content = vec![7; length];
            let encrypted = key.encrypt(&content);
            assert_eq!(encrypted.len(), length + OVERHEAD);
            assert_eq!(key.decrypt(&encrypted), Ok(content));
            for at in 0..encrypted.len() {
                let mut changed = encrypted.clone();
                changed[at] ^= 1;
                assert_eq!(key.decrypt(&changed), Err(AuthenticationFailed));
            }
            assert_eq!(
                CryptoKey::random().decrypt(&encrypted),
                Err(AuthenticationFailed)
            );
        }
        assert_eq!(key.decrypt(&[0; OVERHEAD - 1]), Err(AuthenticationFailed));
    }
}
