//! The gossip keys: one encrypts, and all of them decrypt.

use ring::aead::{AES_128_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

/// The only encryption format that members write.
const VERSION: u8 = 1;
/// The overhead of encryption: the kind, the nonce and the tag.
pub(crate) const OVERHEAD: usize = 1 + NONCE_LEN + 16;

/// A key that managers have given out.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct GossipKey {
    /// Managers count up with every key.
    pub time: u64,
    pub key: Vec<u8>,
}

impl std::fmt::Debug for GossipKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "GossipKey({})", self.time)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Keyring {
    /// The encryption key comes first.
    keys: Vec<LessSafeKey>,
}

impl Keyring {
    /// The second oldest key encrypts: every member has that one, whether it has heard of the last rotation
    /// or not.
    pub fn new(mut keys: Vec<GossipKey>) -> Keyring {
        keys.sort();
        if keys.len() > 1 {
            keys.swap(0, 1);
        }
        let usable = |key: &GossipKey| UnboundKey::new(&AES_128_GCM, &key.key).ok();
        let keys = keys.iter().filter_map(usable).map(LessSafeKey::new);
        Keyring {
            keys: keys.collect(),
        }
    }

    /// Encrypts a message. A nonce must not be used twice.
    pub fn seal(&self, nonce: [u8; NONCE_LEN], plain: &[u8], extra: &[u8]) -> Option<Vec<u8>> {
        let mut text = plain.to_vec();
        let sealing = Nonce::assume_unique_for_key(nonce);
        let key = self.keys.first()?;
        key.seal_in_place_append_tag(sealing, Aad::from(extra), &mut text)
            .ok()?;
        let mut out = Vec::with_capacity(text.len() + 1 + NONCE_LEN);
        out.push(VERSION);
        out.extend(nonce);
        out.extend(text);
        Some(out)
    }

    pub fn open(&self, sealed: &[u8], extra: &[u8]) -> Option<Vec<u8>> {
        let (nonce, text) = sealed
            .strip_prefix(&[VERSION])?
            .split_first_chunk::<NONCE_LEN>()?;
        self.keys.iter().find_map(|key| {
            let mut text = text.to_vec();
            let nonce = Nonce::assume_unique_for_key(*nonce);
            let length = key
                .open_in_place(nonce, Aad::from(extra), &mut text)
                .ok()?
                .len();
            text.truncate(length);
            Some(text)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ring(times: &[u64]) -> Keyring {
        let key = |time: &u64| GossipKey {
            time: *time,
            key: vec![u8::try_from(*time).unwrap(); 16],
        };
        Keyring::new(times.iter().map(key).collect())
    }

    #[test]
    fn members_understand_each_other_while_keys_are_replaced() {
        let (before, after) = (ring(&[3, 1, 2]), ring(&[4, 2, 3]));
        for (from, to) in [(&before, &after), (&after, &before)] {
            let sealed = from.seal([7; 12], b"hello", b"head").unwrap();
            assert_eq!(sealed.len(), 5 + OVERHEAD);
            assert_eq!(to.open(&sealed, b"head").unwrap(), b"hello");
            assert!(to.open(&sealed, b"other").is_none());
        }
        let sealed = after.seal([7; 12], b"hello", b"").unwrap();
        assert!(ring(&[1, 2]).open(&sealed, b"").is_none());
        assert!(ring(&[3]).open(&sealed, b"").is_some());
    }

    #[test]
    fn nothing_is_sent_or_read_without_keys() {
        assert!(ring(&[]).seal([0; 12], b"a", b"").is_none());
        assert!(ring(&[1]).open(b"\x01short", b"").is_none());
    }
}
