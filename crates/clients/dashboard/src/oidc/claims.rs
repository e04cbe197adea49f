//! The claims of an ID token, and their verification.

use jsonwebtoken::jwk::JwkSet;
use jsonwebtoken::{DecodingKey, Validation, decode, decode_header};
use serde::Deserialize;
use serde_json::Value;

use super::{OidcError, signature};

/// The claims about a user, from an ID token or the userinfo endpoint.
#[derive(Debug, Deserialize)]
pub(super) struct Claims {
    pub(super) sub: String,
    #[serde(default)]
    pub(super) nonce: String,
    email: Option<String>,
    /// Some providers write the text "true".
    #[serde(default)]
    email_verified: Value,
}

impl Claims {
    /// The email address, if the provider has verified it.
    pub(super) fn address(self) -> Option<String> {
        let is_verified = self.email_verified == true || self.email_verified == "true";
        self.email.filter(|_| is_verified)
    }
}

/// Keys, each read by itself: those of kinds that are not known here are left aside.
#[derive(Deserialize)]
pub(super) struct Keys {
    keys: Vec<Value>,
}

impl Keys {
    pub(super) fn known(self) -> JwkSet {
        let known = |key| serde_json::from_value(key).ok();
        JwkSet {
            keys: self.keys.into_iter().filter_map(known).collect(),
        }
    }
}

/// The claims of a token that the issuer signed for this client, and that has not expired.
pub(super) fn verified_claims(
    token: &str,
    keys: &JwkSet,
    issuer: &str,
    client: &str,
) -> Result<Claims, OidcError> {
    let bad = |error: jsonwebtoken::errors::Error| OidcError::NotAccepted(error.to_string());
    signature::use_ring();
    let head = decode_header(token).map_err(bad)?;
    if !signature::is_supported(head.alg) {
        let why = format!("unsupported signature algorithm {:?}", head.alg);
        return Err(OidcError::NotAccepted(why));
    }
    let key = match &head.kid {
        Some(id) => keys.find(id),
        None => keys.keys.first().filter(|_| keys.keys.len() == 1),
    };
    let key = key.ok_or_else(|| OidcError::NotAccepted("unknown signing key".to_owned()))?;
    let mut rules = Validation::new(head.alg);
    rules.set_audience(&[client]);
    rules.set_issuer(&[issuer]);
    rules.set_required_spec_claims(&["exp", "iss", "aud", "sub"]);
    let key = DecodingKey::from_jwk(key).map_err(bad)?;
    Ok(decode::<Claims>(token, &key, &rules).map_err(bad)?.claims)
}
