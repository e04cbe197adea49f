//! Credentials for registries, as clients send them.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde::Deserialize;
use skep_objects::api::decode;

use crate::ImageError;

/// Credentials, as `X-Registry-Auth` carries them.
#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct RegistryAuth {
    pub username: String,
    pub password: String,
    /// The two above, `user:password` in base64.
    pub auth: String,
    /// A token in place of a password.
    pub identitytoken: String,
    /// A bearer token that is sent as it is.
    pub registrytoken: String,
    /// Whom they are for, where the client says so.
    pub serveraddress: String,
    /// skep's own: the logins to try in order if the registry refuses this one. dockerd ignores the key.
    pub fallbacks: Vec<RegistryAuth>,
}

impl std::fmt::Debug for RegistryAuth {
    /// Never shows a secret.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RegistryAuth")
            .field("username", &self.username)
            .finish_non_exhaustive()
    }
}

impl RegistryAuth {
    /// Decodes the header: base64url of JSON, whose keys are spelled as each client likes. Empty gives
    /// no credentials.
    pub fn decode(header: &str) -> Result<Self, ImageError> {
        if header.is_empty() {
            return Ok(Self::default());
        }
        let bad = |error: String| ImageError::invalid("X-Registry-Auth header", error);
        let plain = header
            .trim_end_matches('=')
            .replace('+', "-")
            .replace('/', "_");
        let json = URL_SAFE_NO_PAD
            .decode(plain)
            .map_err(|error| bad(error.to_string()))?;
        let auth: Option<Self> =
            decode::from_json(&json).map_err(|error| bad(error.to_string()))?;
        Ok(auth.unwrap_or_default())
    }

    /// Whether there is nothing in them to show to a registry.
    pub fn is_empty(&self) -> bool {
        [
            &self.username,
            &self.auth,
            &self.identitytoken,
            &self.registrytoken,
        ]
        .iter()
        .all(|text| text.is_empty())
    }

    /// These logins, and then those of `other`.
    #[must_use]
    pub fn followed_by(self, other: &Self) -> Self {
        let mut logins = self.logins();
        for login in other.logins() {
            if !logins.contains(&login) {
                logins.push(login);
            }
        }
        let mut logins = logins.into_iter();
        match logins.next() {
            Some(first) => Self {
                fallbacks: logins.collect(),
                ..first
            },
            None => self,
        }
    }

    /// This login and its fallbacks, without those that are empty.
    pub(super) fn logins(&self) -> Vec<Self> {
        let all = std::iter::once(self).chain(&self.fallbacks);
        all.filter(|login| !login.is_empty())
            .map(|login| Self {
                fallbacks: Vec::new(),
                ..login.clone()
            })
            .collect()
    }

    /// Whether they were given explicitly for this host.
    pub(super) fn is_for(&self, host: &str) -> bool {
        let address = self.serveraddress.split_once("://");
        let rest = address.map_or(self.serveraddress.as_str(), |(_, rest)| rest);
        rest.split('/').next() == Some(host)
    }

    /// User and password as the header `Authorization` has them; nothing without a user.
    pub(super) fn basic(&self) -> Option<String> {
        let (user, password) = self.account()?;
        let pair = STANDARD.encode(format!("{user}:{password}"));
        Some(format!("Basic {pair}"))
    }

    /// User and password, in whichever form they came.
    pub(super) fn account(&self) -> Option<(String, String)> {
        if !self.username.is_empty() {
            return Some((self.username.clone(), self.password.clone()));
        }
        let pair = String::from_utf8(STANDARD.decode(&self.auth).ok()?).ok()?;
        let (user, password) = pair.split_once(':')?;
        Some((user.to_owned(), password.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_decode_from_either_alphabet_and_never_show() {
        let json = r#"{"username":"u","password":"p?>~"}"#;
        // As docker-py has them.
        let capital = r#"{"Username":"u","Password":"p?>~","ServerAddress":"a"}"#;
        for header in [
            base64::engine::general_purpose::URL_SAFE.encode(json),
            STANDARD.encode(json),
            STANDARD.encode(capital),
        ] {
            let auth = RegistryAuth::decode(&header).unwrap();
            assert_eq!(auth.password, "p?>~");
            assert!(!format!("{auth:?}").contains("p?>~"));
        }
        assert_eq!(RegistryAuth::decode("").unwrap(), RegistryAuth::default());
        assert!(RegistryAuth::decode("%%").is_err());
    }
}
