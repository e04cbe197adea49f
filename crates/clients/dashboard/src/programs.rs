//! Authenticates programs that send credentials with every request. Registry clients use a name and password (`Basic`),
//! or an API key (`Bearer`, or as the password).

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, HeaderValue, header};
use parking_lot::Mutex;
use ring::hmac;

use crate::api_keys;
use crate::identity::Identity;
use crate::keys::random_key;
use crate::login::{Login, LoginError};
use crate::team::Team;
use crate::users::User;

/// A push has hundreds of requests, and a password takes 50 ms to check: a verified password is cached for this long.
const PASSWORD_CACHE_LIFETIME: Duration = Duration::from_secs(10 * 60);
const MAX_KNOWN: usize = 1000;

/// Authenticates requests by their `Authorization` header.
#[derive(Debug)]
pub struct ApiAuth {
    team: Arc<Team>,
    login: Login,
    /// The key for the cache of verified passwords. It lasts as long as the process.
    key: hmac::Key,
    known: Mutex<HashMap<Vec<u8>, Instant>>,
}

impl ApiAuth {
    pub fn new(team: Arc<Team>) -> Self {
        Self {
            team,
            login: Login::default(),
            key: hmac::Key::new(hmac::HMAC_SHA256, random_key().as_bytes()),
            known: Mutex::default(),
        }
    }

    /// The user who sent a request, or `None` if it has no credentials.
    ///
    /// # Errors
    /// The credentials are wrong, or could not be checked.
    pub async fn authenticate(
        &self,
        headers: &HeaderMap,
        from: IpAddr,
    ) -> Result<Option<Identity>, LoginError> {
        let Some((name, password)) = basic(headers) else {
            if !headers.contains_key(header::AUTHORIZATION) {
                return Ok(None);
            }
            let identity = self.team.identity(headers).await;
            return identity.map(Some).ok_or(LoginError::WrongPassword);
        };
        if api_keys::is_key(&password) {
            let bearer = HeaderValue::from_bytes(format!("Bearer {password}").as_bytes());
            let bearer = bearer.map_err(|_| LoginError::WrongPassword)?;
            let headers = HeaderMap::from_iter([(header::AUTHORIZATION, bearer)]);
            let identity = self.team.identity(&headers).await;
            return identity.map(Some).ok_or(LoginError::WrongPassword);
        }
        let name = name.trim().to_lowercase();
        let user = self.user(from, &name, password).await?;
        Ok(Some(Identity {
            name: user.name,
            role: user.role,
            stack: user.stack,
        }))
    }

    async fn user(&self, from: IpAddr, name: &str, password: String) -> Result<User, LoginError> {
        if let Some(user) = self.team.user(name).await
            && self.is_known(&self.mark(&user, &password))
        {
            return Ok(user);
        }
        let user = self.login.user(&self.team, from, name, password.clone());
        let user = user.await?;
        self.remember(self.mark(&user, &password));
        Ok(user)
    }

    /// The cache key of a verified password. It covers the stored hash, so a password change invalidates it.
    fn mark(&self, user: &User, password: &str) -> Vec<u8> {
        let hash = user.password.as_deref().unwrap_or_default();
        let text = format!("{}\n{hash}\n{password}", user.name);
        hmac::sign(&self.key, text.as_bytes()).as_ref().to_vec()
    }

    fn is_known(&self, mark: &[u8]) -> bool {
        let known = self.known.lock();
        known
            .get(mark)
            .is_some_and(|since| since.elapsed() < PASSWORD_CACHE_LIFETIME)
    }

    fn remember(&self, mark: Vec<u8>) {
        let mut known = self.known.lock();
        if known.len() >= MAX_KNOWN {
            known.clear();
        }
        known.insert(mark, Instant::now());
    }
}

/// Name and password of an `Authorization: Basic`.
fn basic(headers: &HeaderMap) -> Option<(String, String)> {
    let value = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, given) = value.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let text = String::from_utf8(STANDARD.decode(given.trim()).ok()?).ok()?;
    let (name, password) = text.split_once(':')?;
    Some((name.to_owned(), password.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_may_have_colons() {
        let headers = |value: &str| {
            let value = HeaderValue::from_bytes(value.as_bytes()).unwrap();
            HeaderMap::from_iter([(header::AUTHORIZATION, value)])
        };
        let encoded = STANDARD.encode("ann:a:b");
        let given = basic(&headers(&format!("basic {encoded}")));
        assert_eq!(given, Some(("ann".to_owned(), "a:b".to_owned())));
        assert_eq!(basic(&headers("Bearer x")), None);
        assert_eq!(basic(&headers("Basic %")), None);
    }
}
