//! Login by password, with rate limiting, or through an OpenID provider.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use http::HeaderValue;
use skep_client::CliError;
use tokio::sync::Semaphore;

use crate::failed_passwords::FailedPasswords;
use crate::oidc::Provider;
use crate::passwords;
use crate::team::Team;
use crate::users::User;

#[derive(Debug, thiserror::Error)]
pub enum LoginError {
    #[error("too many failed logins: try again in {} minutes", .0.as_secs() / 60 + 1)]
    TooManyTries(Duration),
    #[error("invalid user name or password")]
    WrongPassword,
    /// The users could not be read from the managers.
    #[error(transparent)]
    Managers(CliError),
}

#[derive(Debug)]
pub struct Login {
    pub(crate) failed_passwords: FailedPasswords,
    /// Limits concurrent hashing, which takes a lot of memory.
    pub(crate) hashing: Semaphore,
    pub(crate) provider: Option<Provider>,
    /// Whether the page is served by HTTPS, so that cookies go nowhere else.
    pub(crate) is_secure: bool,
}

impl Default for Login {
    fn default() -> Self {
        Self::new(None, false)
    }
}

impl Login {
    /// With an OpenID provider or without, over HTTPS or not.
    pub fn new(provider: Option<Provider>, is_secure: bool) -> Self {
        Self {
            failed_passwords: FailedPasswords::default(),
            hashing: Semaphore::new(2),
            provider,
            is_secure,
        }
    }

    /// A cookie that this page alone reads.
    pub(crate) fn cookie(
        &self,
        name: &str,
        value: &str,
        seconds: u64,
        same_site: &str,
    ) -> HeaderValue {
        let secure = if self.is_secure { "; Secure" } else { "" };
        let text = format!(
            "{name}={value}; HttpOnly; SameSite={same_site}; Path=/; Max-Age={seconds}{secure}"
        );
        HeaderValue::from_bytes(text.as_bytes()).unwrap_or(HeaderValue::from_static(""))
    }

    /// The user with this name and password. `name` is lowercase.
    pub(crate) async fn user(
        &self,
        team: &Team,
        from: IpAddr,
        name: &str,
        password: String,
    ) -> Result<User, LoginError> {
        if let Some(wait) = self.failed_passwords.wait(from, name, Instant::now()) {
            return Err(LoginError::TooManyTries(wait));
        }
        // Counted before the check, so that concurrent attempts count too.
        self.failed_passwords
            .record_failure(from, name, Instant::now());
        let users = team.users().await.map_err(LoginError::Managers)?;
        let mut users = users.into_iter();
        let user = users.find(|user| user.name.to_lowercase() == name);
        if self.is_password_of(user.as_ref(), password).await
            && let Some(user) = user
        {
            self.failed_passwords.forget(from, name);
            return Ok(user);
        }
        Err(LoginError::WrongPassword)
    }

    /// Hashes a new password.
    pub(crate) async fn hash(&self, password: String) -> Result<String, CliError> {
        let _permit = self.hashing.acquire().await;
        skep_async::spawn_blocking(move || passwords::hash(&password))
            .await
            .map_err(|error| CliError::new(error.to_string()))?
    }

    /// Takes the same time for an unknown user.
    async fn is_password_of(&self, user: Option<&User>, password: String) -> bool {
        const DUMMY_HASH: &str = "$argon2id$v=19$m=19456,t=2,p=1$c2tlcC1ub2JvZHktc2FsdA$\
                                      AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
        let Ok(_guard) = self.hashing.acquire().await else {
            return false;
        };
        let hash = user.and_then(|user| user.password.clone());
        let hash = hash.unwrap_or_else(|| DUMMY_HASH.to_owned());
        skep_async::spawn_blocking(move || passwords::is_right(&password, &hash))
            .await
            .unwrap_or(false)
    }
}
