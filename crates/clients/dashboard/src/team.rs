//! The users of a dashboard on a manager, and their sessions.
//!
//! A session is a signed cookie. Like the users, the signing key is stored in the swarm. A session ends when it
//! expires, the user logs out or is removed, or the password changes.

use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures::StreamExt as _;
use http::{HeaderMap, Method};
use parking_lot::Mutex;
use ring::hmac;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use skep_client::{CliError, Client, filters};
use tokio::sync::watch;

use crate::api_keys;
use crate::ended_sessions::SessionId;
use crate::identity::{Identity, bearer, cookie};
use crate::keys::random_key;
use crate::users::{self, NAME_PREFIX, RECORD_LABEL, User, unix_seconds};

pub(crate) const SESSION_COOKIE: &str = "skep-session";
pub(crate) const SESSION_LIFETIME: Duration = Duration::from_secs(12 * 60 * 60);
/// How long the list of users is cached.
const USER_CACHE_LIFETIME: Duration = Duration::from_secs(2);

/// A manager's cached view of the swarm's dashboard users.
#[derive(Debug)]
pub struct Team {
    pub(crate) client: Client,
    known: Mutex<Option<CachedUsers>>,
    key: Mutex<Option<hmac::Key>>,
    changed: watch::Sender<()>,
}

#[derive(Debug)]
struct CachedUsers {
    users: Vec<User>,
    /// None where they may have changed since.
    asked: Option<Instant>,
}

#[derive(Debug, Serialize, Deserialize)]
struct SessionClaim {
    name: String,
    #[serde(flatten)]
    id: SessionId,
}

impl Team {
    /// Reads the users from the managers behind `client`.
    pub fn new(client: Client) -> Self {
        Self {
            client,
            known: Mutex::default(),
            key: Mutex::default(),
            changed: watch::channel(()).0,
        }
    }

    /// Subscribes to changes of users.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// Watches user changes made on any manager, so that revoked permissions apply at once. Never returns.
    pub async fn follow_changes(&self) {
        let follow = async || {
            let filter = filters(&["type=dashboard".to_owned()])?;
            let path = skep_client::url("/events", &[("filters", &filter)]);
            let mut events = self.client.stream(Method::GET, &path, &[], None).await?;
            self.forget();
            while let Some(event) = events.next().await {
                event?;
                self.forget();
            }
            Ok::<(), CliError>(())
        };
        loop {
            if let Err(error) = follow().await {
                tracing::debug!(%error, "watching user changes failed, retrying");
            }
            tokio::time::sleep(USER_CACHE_LIFETIME).await;
        }
    }

    /// All users, cached for two seconds. Without quorum the cached list is used, since it cannot have changed.
    pub async fn users(&self) -> Result<Vec<User>, CliError> {
        if let Some(known) = &*self.known.lock()
            && known
                .asked
                .is_some_and(|at| at.elapsed() < USER_CACHE_LIFETIME)
        {
            return Ok(known.users.clone());
        }
        match users::list(&self.client).await {
            Ok(users) => {
                *self.known.lock() = Some(CachedUsers {
                    users: users.clone(),
                    asked: Some(Instant::now()),
                });
                Ok(users)
            }
            Err(error) => match &*self.known.lock() {
                Some(known) => Ok(known.users.clone()),
                None => Err(error),
            },
        }
    }

    /// Invalidates the cache after a change.
    pub(crate) fn forget(&self) {
        if let Some(known) = &mut *self.known.lock() {
            known.asked = None;
        }
        self.changed.send_replace(());
    }

    pub(crate) async fn user(&self, name: &str) -> Option<User> {
        let users = self.users().await.ok()?;
        users
            .into_iter()
            .find(|user| user.name.eq_ignore_ascii_case(name))
    }

    /// The session signing key, created by the first manager that needs it.
    async fn key(&self) -> Result<hmac::Key, CliError> {
        if let Some(key) = &*self.key.lock() {
            return Ok(key.clone());
        }
        let record = |objects: &[Value]| {
            let record = objects.first()?["Spec"]["Labels"][RECORD_LABEL].as_str()?;
            hex::decode(record).ok().filter(|key| key.len() == 32)
        };
        let (route, objects) = users::objects(&self.client, "key").await?;
        let mut key = record(&objects);
        if key.is_none() {
            let body = users::spec(&format!("{NAME_PREFIX}key"), "key", &random_key());
            // Another manager may have been faster: then its key counts.
            let made = self.client.post(&format!("{route}/create"), &body).await;
            key = record(&users::objects(&self.client, "key").await?.1);
            if key.is_none() {
                made?;
            }
        }
        let key = key.ok_or_else(|| CliError::new("the swarm has no session signing key"))?;
        let key = hmac::Key::new(hmac::HMAC_SHA256, &key);
        *self.key.lock() = Some(key.clone());
        Ok(key)
    }

    /// The session cookie's value for an authenticated user.
    pub(crate) async fn sign(&self, user: &User) -> Result<String, CliError> {
        let key = self.key().await?;
        let claim = SessionClaim {
            name: user.name.clone(),
            id: SessionId {
                until: unix_seconds() + SESSION_LIFETIME.as_secs(),
                nonce: rand::random(),
            },
        };
        let claim = serde_json::to_vec(&claim).map_err(|error| CliError::new(error.to_string()))?;
        let claim = URL_SAFE_NO_PAD.encode(claim);
        let tag = hmac::sign(&key, &signed(&claim, user));
        Ok(format!("{claim}.{}", URL_SAFE_NO_PAD.encode(tag.as_ref())))
    }

    /// The user whose session cookie or API key a request carries.
    pub(crate) async fn identity(&self, headers: &HeaderMap) -> Option<Identity> {
        if let Some(key) = bearer(headers) {
            let hash = api_keys::hash(key);
            let users = self.users().await.ok()?;
            let machine = users
                .into_iter()
                .find(|user| user.key.as_ref() == Some(&hash))?;
            return Some(Identity {
                name: machine.name,
                role: machine.role,
                stack: machine.stack,
            });
        }
        let (user, session) = self.session(headers).await.ok()??;
        (session.until > unix_seconds()).then_some(Identity {
            name: user.name,
            role: user.role,
            stack: user.stack,
        })
    }

    /// The session of a request's cookie, unless it is forged or has been ended. It may have expired.
    async fn session(&self, headers: &HeaderMap) -> Result<Option<(User, SessionId)>, CliError> {
        let decode = || {
            let (text, tag) = cookie(headers, SESSION_COOKIE)?.split_once('.')?;
            let claim: SessionClaim =
                serde_json::from_slice(&URL_SAFE_NO_PAD.decode(text).ok()?).ok()?;
            Some((text, claim, URL_SAFE_NO_PAD.decode(tag).ok()?))
        };
        let Some((text, claim, tag)) = decode() else {
            return Ok(None);
        };
        let mut users = self.users().await?.into_iter();
        let Some(user) = users.find(|user| user.name.eq_ignore_ascii_case(&claim.name)) else {
            return Ok(None);
        };
        let is_genuine = hmac::verify(&self.key().await?, &signed(text, &user), &tag).is_ok();
        let is_valid = is_genuine && !user.ended_sessions.contains(&claim.id);
        Ok(is_valid.then_some((user, claim.id)))
    }

    /// Ends the session of a request on all managers. Returns its user's name, if it had a session.
    pub(crate) async fn end_session(
        &self,
        headers: &HeaderMap,
    ) -> Result<Option<String>, CliError> {
        let Some((user, session)) = self.session(headers).await? else {
            return Ok(None);
        };
        let end = |user: &mut User| user.ended_sessions.insert(session);
        users::change(&self.client, &user.name, end).await?;
        self.forget();
        Ok(Some(user.name))
    }
}

/// Includes the password hash, so that a password change ends existing sessions.
fn signed(claim: &str, user: &User) -> Vec<u8> {
    let password = user.password.as_deref().unwrap_or_default();
    format!("{claim}\n{password}").into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use skep_objects::api::role::Role;

    #[tokio::test]
    async fn a_session_ends_with_its_password_and_cannot_be_forged() {
        let team = Team::new(Client::new(Err(CliError::new("nobody")), None, Vec::new()));
        *team.key.lock() = Some(hmac::Key::new(hmac::HMAC_SHA256, b"key"));
        let user = |password: &str| User {
            name: "Ann".into(),
            ended_sessions: users::EndedSessions::default(),
            role: Role::Operator,
            password: Some(password.into()),
            key: None,
            stack: None,
        };
        let know = |user: User| {
            *team.known.lock() = Some(CachedUsers {
                users: vec![user],
                asked: Some(Instant::now()),
            });
        };
        let value = team.sign(&user("one")).await.unwrap();
        let mut headers = HeaderMap::new();
        headers.insert(
            "cookie",
            format!("{SESSION_COOKIE}={value}").parse().unwrap(),
        );
        know(user("one"));
        let identity = team.identity(&headers).await.unwrap();
        assert_eq!(
            (identity.name.as_str(), identity.role),
            ("Ann", Role::Operator)
        );
        know(user("two"));
        assert_eq!(team.identity(&headers).await, None);
        know(user("one"));
        let (claim, tag) = value.split_once('.').unwrap();
        let other = URL_SAFE_NO_PAD.encode(r#"{"name":"Ann","until":99999999999}"#);
        for made_up in [format!("{other}.{tag}"), format!("{claim}."), "x".into()] {
            headers.insert(
                "cookie",
                format!("{SESSION_COOKIE}={made_up}").parse().unwrap(),
            );
            assert_eq!(team.identity(&headers).await, None, "{made_up}");
        }
        let key = format!("skep_{}", random_key());
        know(User {
            name: "ci".into(),
            ended_sessions: users::EndedSessions::default(),
            stack: None,
            role: Role::Operator,
            password: None,
            key: Some(api_keys::hash(&key)),
        });
        let headers = |key: &str| {
            HeaderMap::from_iter([(
                http::header::AUTHORIZATION,
                format!("Bearer {key}").parse().unwrap(),
            )])
        };
        assert_eq!(team.identity(&headers(&key)).await.unwrap().name, "ci");
        assert_eq!(team.identity(&headers("skep_x")).await, None);
    }
}
