//! Private age keys.

use std::fmt;
use std::io::Read as _;

use age::secrecy::ExposeSecret as _;
use age::x25519::Identity;

use crate::error::SopsError;

/// At least one key. `Debug` shows only the public parts.
#[derive(Clone)]
pub struct Keys(Vec<Identity>);

impl Keys {
    /// The text of a new private key.
    #[must_use]
    #[expect(
        deprecated,
        reason = "every version of SOPS reads X25519 keys, and few read newer kinds"
    )]
    pub fn generate() -> String {
        Identity::generate().to_string().expose_secret().to_owned()
    }

    /// Reads a file such as `age-keygen` writes. Comments and other kinds of keys are skipped.
    pub fn parse(text: &str) -> Result<Self, SopsError> {
        let keys = Vec::from_iter(text.lines().filter_map(|line| line.trim().parse().ok()));
        if keys.is_empty() {
            return Err(SopsError::NoKey);
        }
        Ok(Self(keys))
    }

    /// The recipients, as `sops --age` takes them.
    #[must_use]
    pub fn public(&self) -> String {
        Vec::from_iter(self.0.iter().map(|key| key.to_public().to_string())).join(",")
    }

    /// The data key in one recipient's entry. `None` if that is for another key.
    pub(crate) fn unwrap_data_key(&self, armored: &str) -> Option<[u8; 32]> {
        let reader = age::armor::ArmoredReader::new(armored.as_bytes());
        let identities = self.0.iter().map(|key| key as &dyn age::Identity);
        let mut plain = age::Decryptor::new_buffered(reader)
            .ok()?
            .decrypt(identities)
            .ok()?;
        let mut key = [0; 32];
        plain.read_exact(&mut key).ok()?;
        Some(key)
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.public())
    }
}
