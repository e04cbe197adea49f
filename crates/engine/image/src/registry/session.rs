//! Sends the requests of one operation to one registry, and authenticates them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use parking_lot::Mutex;
use reqwest::{Response, Url};
use skep_objects::reference::Reference;
use tokio::sync::Mutex as AsyncMutex;

use super::RegistryConfig;
use super::challenge::{Challenge, complaint};
use super::credentials::RegistryAuth;
use super::error_texts::quoted;
use super::file_upload::FileUpload;
use super::route::RegistryAddress;
use super::swarm_member::Caller;
use super::token::{self, Token};
use super::trust::Trust;
use super::web::{IDLE_TIMEOUT, WebClient};
use crate::ImageError;

/// One registry that answered, for one operation on a repository. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Session(Arc<Inner>);

struct Inner {
    address: RegistryAddress,
    web: WebClient,
    reference: Reference,
    /// The credentials that this registry may see, in the order in which they are tried.
    logins: Vec<RegistryAuth>,
    /// The position of the login in use.
    login: AtomicUsize,
    access: Access,
    challenge: Mutex<Option<Challenge>>,
    /// By the repository that is asked about beside the session's own; none has the empty name.
    tokens: AsyncMutex<BTreeMap<String, Token>>,
}

/// What a token is asked for.
#[derive(Debug, Clone, Copy)]
pub(super) struct Access {
    /// `repository`, or `repository(plugin)`.
    pub class: &'static str,
    /// `pull`, or `pull,push`.
    pub actions: &'static str,
}

pub(super) struct Request<'a> {
    pub method: Method,
    pub url: String,
    pub headers: HeaderMap,
    /// Another repository that it is about.
    pub from: Option<&'a str>,
    pub body: Body<'a>,
    /// How long the registry may take to answer a request without a body.
    pub deadline: Duration,
}

/// What goes along with a request.
pub(super) enum Body<'a> {
    Nothing,
    Document(Bytes),
    File(&'a FileUpload),
}

impl Request<'_> {
    pub fn new(method: Method, url: String) -> Self {
        Self {
            method,
            url,
            headers: HeaderMap::new(),
            from: None,
            body: Body::Nothing,
            deadline: IDLE_TIMEOUT,
        }
    }

    pub fn header(mut self, name: HeaderName, value: &str) -> Result<Self, ImageError> {
        let value = HeaderValue::from_bytes(value.as_bytes())
            .map_err(|error| ImageError::invalid("header of a request", error))?;
        self.headers.insert(name, value);
        Ok(self)
    }
}

impl Session {
    /// Contacts a registry and learns how it authenticates clients.
    ///
    /// A mirror is a third party. It does not get the credentials for the registry.
    pub(super) async fn open(
        address: RegistryAddress,
        config: &RegistryConfig,
        reference: &Reference,
        auth: &RegistryAuth,
        access: Access,
    ) -> Result<Self, ImageError> {
        let mut logins = auth.logins();
        logins.retain(|login| !address.is_mirror || login.is_for(address.host()));
        let web = web_client(&address, config, Caller::Node)?;
        let greeting = web.get(&format!("{}/v2/", address.url), None).await?;
        let challenge = match greeting.status {
            StatusCode::UNAUTHORIZED => Challenge::of(&greeting.headers),
            _ => None,
        };
        Ok(Self(Arc::new(Inner {
            address,
            web,
            reference: reference.clone(),
            logins,
            login: AtomicUsize::new(0),
            access,
            challenge: Mutex::new(challenge),
            tokens: AsyncMutex::default(),
        })))
    }

    pub(super) fn address(&self) -> &RegistryAddress {
        &self.0.address
    }

    /// What the user called it, for texts.
    pub(crate) fn reference(&self) -> &Reference {
        &self.0.reference
    }

    /// The address of something in the repository.
    pub(super) fn url(&self, path: &str) -> String {
        format!(
            "{}/v2/{}/{path}",
            self.0.address.url,
            self.0.reference.path()
        )
    }

    /// Sends a request. If the registry refuses the login, the request is repeated with the next one.
    pub(super) async fn execute(&self, request: &Request<'_>) -> Result<Response, ImageError> {
        loop {
            let login = self.0.login.load(Ordering::Relaxed);
            let result = self.execute_with_login(request).await;
            let is_last = login + 1 >= self.0.logins.len();
            let Some(reason) = refusal_of_login(&result).filter(|_| !is_last) else {
                return result;
            };
            // Of concurrent requests that were refused, only the first changes the login.
            let mut tokens = self.0.tokens.lock().await;
            if self.0.login.fetch_max(login + 1, Ordering::Relaxed) == login {
                tokens.clear();
                let image = self.0.reference.familiar();
                tracing::warn!(
                    image,
                    error = reason,
                    "registry refused a login, trying the next one"
                );
            }
        }
    }

    /// The login in use. It is empty if there is none.
    fn auth(&self) -> RegistryAuth {
        let login = self.0.logins.get(self.0.login.load(Ordering::Relaxed));
        login.cloned().unwrap_or_default()
    }

    /// If the registry asks for new authentication, the request is repeated once.
    async fn execute_with_login(&self, request: &Request<'_>) -> Result<Response, ImageError> {
        let web = &self.0.web;
        let mut is_last = !is_same_server(&request.url, &self.0.address.url);
        let sends_credentials = !is_last;
        loop {
            let known = lock(&self.0.challenge).clone();
            let mut built = web
                .request(request.method.clone(), &request.url)
                .headers(request.headers.clone());
            if sends_credentials && let Some(authorization) = self.authorization(request).await? {
                built = built.header(header::AUTHORIZATION, authorization);
            }
            let response = match &request.body {
                Body::Nothing => {
                    // Servers expect an explicit zero length for methods that can have a body.
                    if matches!(request.method, Method::POST | Method::PUT) {
                        built = built.header(header::CONTENT_LENGTH, 0);
                    }
                    let late = tokio::time::sleep(request.deadline);
                    web.send_until(built, late).await?
                }
                Body::Document(bytes) => web.send(built.body(bytes.clone())).await?,
                Body::File(file) => file.send(web, built).await?,
            };
            let refused = response.status() == StatusCode::UNAUTHORIZED;
            if is_last || !refused || !self.adopt_challenge(known, response.headers()).await {
                return Ok(response);
            }
            is_last = true;
        }
    }

    /// What is to be shown with a request.
    async fn authorization(&self, request: &Request<'_>) -> Result<Option<String>, ImageError> {
        let auth = self.auth();
        if !auth.registrytoken.is_empty() {
            return Ok(Some(format!("Bearer {}", auth.registrytoken)));
        }
        let challenge = lock(&self.0.challenge).clone();
        let (realm, service) = match challenge {
            None => return Ok(None),
            Some(Challenge::Bearer { realm, service }) => (realm, service),
            Some(Challenge::Basic) => {
                let none = || {
                    let request = quoted(&request.method, &request.url);
                    ImageError::Registry(format!("{request}: no basic auth credentials"))
                };
                return auth.basic().map(Some).ok_or_else(none);
            }
        };
        let from = request.from.unwrap_or_default();
        // Held throughout, so that concurrent callers wait for the same result.
        let mut tokens = self.0.tokens.lock().await;
        let known = tokens.get(from);
        if let Some(token) = known.filter(|token| Instant::now() < token.renew_at) {
            return Ok(Some(format!("Bearer {}", token.access)));
        }
        // The login may have changed while this request waited for the lock.
        let auth = self.auth();
        let scopes = self.scopes(from);
        let given = token::fetch(&self.0.web, (&realm, &service), &scopes, &auth).await?;
        let token = given.map_err(|refusal| refusal.to(&quoted(&request.method, &request.url)))?;
        let authorization = format!("Bearer {}", token.access);
        tokens.insert(from.to_owned(), token);
        Ok(Some(authorization))
    }

    /// Whether the registry wants credentials to show the repository, and was given some.
    pub(crate) async fn needs_credentials(&self) -> bool {
        let Inner {
            address,
            web,
            reference,
            logins,
            challenge,
            ..
        } = &*self.0;
        let challenge = lock(challenge).clone();
        if logins.is_empty() || challenge.is_none() {
            return false;
        }
        let anybody = Self(Arc::new(Inner {
            address: address.clone(),
            web: web.clone(),
            reference: reference.clone(),
            logins: Vec::new(),
            login: AtomicUsize::new(0),
            access: Access {
                class: "repository",
                actions: "pull",
            },
            challenge: Mutex::new(challenge),
            tokens: AsyncMutex::default(),
        }));
        !matches!(anybody.top_digest().await, Ok(Some(_)))
    }

    fn scopes(&self, from: &str) -> Vec<String> {
        let Access { class, actions } = self.0.access;
        let own = format!("{class}:{}:{actions}", self.0.reference.path());
        let other = (!from.is_empty()).then(|| format!("repository:{from}:pull"));
        [own].into_iter().chain(other).collect()
    }

    /// Adopts the authentication that a refusal asks for. Returns false if it is the one that was `known` when the request was
    /// sent: another request may have adopted it since.
    async fn adopt_challenge(&self, known: Option<Challenge>, headers: &HeaderMap) -> bool {
        let Some(asked) = Challenge::of(headers) else {
            return false;
        };
        *lock(&self.0.challenge) = Some(asked.clone());
        let same = known.as_ref() == Some(&asked);
        let in_vain = match asked {
            Challenge::Basic => true,
            Challenge::Bearer { .. } => {
                complaint(headers).is_some_and(|(error, _)| error == "insufficient_scope")
            }
        };
        self.0.tokens.lock().await.clear();
        !(same && in_vain) && self.auth().registrytoken.is_empty()
    }
}

/// Why the registry or its token server has refused the login, if it has.
fn refusal_of_login(result: &Result<Response, ImageError>) -> Option<String> {
    match result {
        Ok(response) => {
            let status = response.status();
            matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)
                .then(|| status.to_string())
        }
        Err(ImageError::Registry(reason)) => Some(reason.clone()),
        Err(_) => None,
    }
}

/// Resolves an address from a registry's answer, absolute or relative. An address of the registry
/// itself keeps the scheme of the request, because a registry behind a proxy often believes that it has
/// no TLS.
pub(super) fn resolved(asked: &str, given: &str) -> Result<String, ImageError> {
    let bad = |error| ImageError::invalid("URL returned by the registry", error);
    let asked = Url::parse(asked).map_err(bad)?;
    let mut url = asked.join(given).map_err(bad)?;
    let is_same_host = url.host_str() == asked.host_str()
        && url.port().is_none_or(|port| Some(port) == asked.port());
    if (asked.scheme(), url.scheme()) == ("https", "http") && is_same_host {
        // Both schemes are the web's: this cannot fail.
        let _ = url.set_scheme("https");
    }
    Ok(url.into())
}

/// Whether two addresses are one server's, which may see the same credentials.
pub(super) fn is_same_server(one: &str, other: &str) -> bool {
    let origin = |url: &str| Url::parse(url).map(|url| url.origin()).ok();
    origin(one) == origin(other)
}

/// A client for a place, with what `certs.d` has for it.
pub(super) fn web_client(
    address: &RegistryAddress,
    config: &RegistryConfig,
    caller: Caller,
) -> Result<WebClient, ImageError> {
    let mut trust = Trust::read(&config.certificates.join(address.host()))?;
    if let Some(swarm) = config.swarm.identity_for(address.host()) {
        trust.add_swarm(swarm, caller);
    }
    trust.unchecked = address.unchecked;
    WebClient::new(&config.proxies, trust)
}

fn lock<T>(mutex: &Mutex<T>) -> parking_lot::MutexGuard<'_, T> {
    // Nothing is left half changed by a panic.
    mutex.lock()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_that_a_registry_gives_are_its_own_or_another_s() {
        let asked = "https://reg.example:5000/v2/a/blobs/uploads/";
        for (given, expect) in [
            ("/v2/a/x?b=1", "https://reg.example:5000/v2/a/x?b=1"),
            (
                "http://reg.example:5000/v2/a/x",
                "https://reg.example:5000/v2/a/x",
            ),
            ("http://other.example/x", "http://other.example/x"),
        ] {
            assert_eq!(resolved(asked, given).unwrap(), expect);
        }
    }
}
