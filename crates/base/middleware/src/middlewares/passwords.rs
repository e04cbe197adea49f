//! The middleware for HTTP basic authentication.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::request::Parts;
use http::{HeaderName, HeaderValue, Response, StatusCode, header};
use parking_lot::Mutex;

use super::{hashes, plain};
use crate::context::RequestContext;

/// Verified passwords, as keyed digests: a bcrypt hash takes far longer than the request that it guards.
const MAX_CACHED: usize = 1_024;

pub struct Passwords {
    hashes: HashMap<String, String>,
    realm: String,
    is_removed: bool,
    user_header: Option<HeaderName>,
    key: ring::hmac::Key,
    right: Mutex<HashSet<[u8; 32]>>,
}

/// Hashes stay out of logs.
impl std::fmt::Debug for Passwords {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Passwords")
            .field("realm", &self.realm)
            .finish_non_exhaustive()
    }
}

impl Passwords {
    pub fn new(
        users: &[String],
        realm: &str,
        is_removed: bool,
        user_header: Option<HeaderName>,
    ) -> Self {
        let hashes = users.iter().filter_map(|user| user.trim().split_once(':'));
        let random = ring::rand::SystemRandom::new();
        let key = ring::hmac::Key::generate(ring::hmac::HMAC_SHA256, &random);
        Self {
            hashes: hashes
                .map(|(name, hash)| (name.to_owned(), hash.to_owned()))
                .collect(),
            realm: realm.replace(['"', '\\'], ""),
            is_removed,
            user_header,
            // Without random numbers there is no TLS either; then nothing is remembered that could be guessed.
            key: key.unwrap_or_else(|_| ring::hmac::Key::new(ring::hmac::HMAC_SHA256, &[])),
            right: Mutex::default(),
        }
    }

    pub async fn check(
        this: &Arc<Self>,
        parts: &mut Parts,
        visit: &mut RequestContext,
    ) -> Option<Response<Bytes>> {
        let given = parts.headers.get(header::AUTHORIZATION).and_then(read);
        let Some((user, password)) = given else {
            return Some(this.unauthorized());
        };
        if !Self::is_valid(this, &user, &password).await {
            return Some(this.unauthorized());
        }
        if this.is_removed {
            parts.headers.remove(header::AUTHORIZATION);
        }
        if let (Some(name), Ok(value)) =
            (&this.user_header, HeaderValue::from_bytes(user.as_bytes()))
        {
            let sent = parts.headers.keys();
            let sent = sent.filter(|it| super::with_dashes(it) == super::with_dashes(name));
            for alias in sent.cloned().collect::<Vec<_>>() {
                parts.headers.remove(alias);
            }
            parts.headers.insert(name, value);
        }
        visit.user = Some(user);
        None
    }

    async fn is_valid(this: &Arc<Self>, user: &str, password: &str) -> bool {
        let Some(hash) = this.hashes.get(user).cloned() else {
            return false;
        };
        let tag = ring::hmac::sign(&this.key, format!("{hash}\n{password}").as_bytes());
        let Ok(tag) = <[u8; 32]>::try_from(tag.as_ref()) else {
            return false;
        };
        if this.right.lock().contains(&tag) {
            return true;
        }
        let password = password.to_owned();
        let checked = skep_async::spawn_blocking(move || hashes::verify(&password, &hash));
        let is_valid = checked.await.unwrap_or(false);
        if is_valid {
            let mut right = this.right.lock();
            if right.len() >= MAX_CACHED {
                right.clear();
            }
            right.insert(tag);
        }
        is_valid
    }

    fn unauthorized(&self) -> Response<Bytes> {
        let mut answer = plain(StatusCode::UNAUTHORIZED);
        let wanted = format!("Basic realm=\"{}\"", self.realm);
        if let Ok(wanted) = HeaderValue::from_bytes(wanted.as_bytes()) {
            answer
                .headers_mut()
                .insert(header::WWW_AUTHENTICATE, wanted);
        }
        answer
    }
}

fn read(value: &HeaderValue) -> Option<(String, String)> {
    let (scheme, encoded) = value.to_str().ok()?.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let decoded = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
    let (user, password) = decoded.split_once(':')?;
    Some((user.to_owned(), password.to_owned()))
}
