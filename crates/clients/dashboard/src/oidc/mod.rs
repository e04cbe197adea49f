//! Single sign-on with OpenID Connect: the authorization code flow with PKCE. Claims are accepted only if the provider
//! signed them, for this client and for a login that started here.

mod claims;
mod signature;

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::digest;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use skep_client::escape;

use crate::keys::{equal_in_constant_time, random_key};
use claims::{Claims, Keys, verified_claims};

/// How long the provider may take to answer.
const PROVIDER_TIMEOUT: Duration = Duration::from_secs(15);
const MAX_ANSWER_BYTES: usize = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub enum OidcError {
    #[error("invalid OpenID provider {0}: {1}")]
    Settings(String, String),
    #[error("request to the OpenID provider failed: {0}")]
    Unreachable(String),
    /// The provider refused, or the user cancelled at its page.
    #[error("the OpenID provider refused the login: {0}")]
    Refused(String),
    /// The error code `invalid_client` of RFC 6749.
    #[error("the OpenID provider refused the login: {0}")]
    InvalidClient(String),
    /// The callback belongs to no login that started here, or came too late.
    #[error("the login has expired or was not started here: try again")]
    UnknownLogin,
    #[error("invalid response from the OpenID provider: {0}")]
    NotAccepted(String),
}

/// A provider, and what this dashboard is to it.
#[derive(Debug)]
pub struct Provider {
    issuer: String,
    client: String,
    secret: Option<Secret>,
    web: reqwest::Client,
}

/// Shows nothing of itself.
struct Secret(String);

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret")
    }
}

#[derive(Debug, Deserialize)]
struct Discovery {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    /// How clients may send their secret. The default is the header.
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct Tokens {
    id_token: String,
    #[serde(default)]
    access_token: String,
}

impl Provider {
    /// A provider by its issuer URL, reached through `proxy` if there is one. Its certificate is verified against the
    /// system's CAs.
    pub fn new(
        issuer: &str,
        client: &str,
        secret: Option<String>,
        proxy: Option<reqwest::Proxy>,
    ) -> Result<Self, OidcError> {
        let bad = |why: String| OidcError::Settings(issuer.to_owned(), why);
        let is_local = ["http://127.0.0.1", "http://localhost", "http://[::1]"]
            .iter()
            .any(|start| issuer.starts_with(start));
        if !issuer.starts_with("https://") && !is_local {
            return Err(bad("the URL must begin with https://".to_owned()));
        }
        let web = skep_web::client(proxy, PROVIDER_TIMEOUT).map_err(bad)?;
        Ok(Self {
            issuer: issuer.trim_end_matches('/').to_owned(),
            client: client.to_owned(),
            secret: secret.map(Secret),
            web,
        })
    }

    async fn discover(&self) -> Result<Discovery, OidcError> {
        let address = format!("{}/.well-known/openid-configuration", self.issuer);
        let found: Discovery = fetch_json(self.web.get(address)).await?;
        match found.issuer.trim_end_matches('/') == self.issuer {
            true => Ok(found),
            false => Err(OidcError::NotAccepted(format!(
                "unexpected issuer {}",
                found.issuer
            ))),
        }
    }

    /// Returns the authorization URL, and the state that the browser keeps until the callback.
    pub(crate) async fn begin(&self, back: &str) -> Result<(String, String), OidcError> {
        let found = self.discover().await?;
        let [state, nonce, verifier] = [random_key(), random_key(), random_key()];
        let challenge = digest::digest(&digest::SHA256, verifier.as_bytes());
        let challenge = URL_SAFE_NO_PAD.encode(challenge);
        let start = found.authorization_endpoint;
        let join = if start.contains('?') { '&' } else { '?' };
        let address = format!(
            "{start}{join}response_type=code&client_id={}&redirect_uri={}&scope=openid%20email\
             &state={state}&nonce={nonce}&code_challenge={challenge}&code_challenge_method=S256",
            escape(&self.client),
            escape(back),
        );
        Ok((address, format!("{state}.{nonce}.{verifier}")))
    }

    /// Completes a login. Returns the user's names at the provider: a verified email address, and the subject.
    pub(crate) async fn end(
        &self,
        query: &str,
        kept: &str,
        back: &str,
    ) -> Result<Vec<String>, OidcError> {
        let value = |name: &str| {
            let pair = query.split('&').filter_map(|pair| pair.split_once('='));
            let mut values = pair.filter(|(known, _)| *known == name);
            values.next().map(|(_, value)| value)
        };
        let mut kept = kept.split('.');
        let [state, nonce, verifier] =
            [(); 3].map(|()| kept.next().filter(|part| !part.is_empty()));
        let (Some(state), Some(nonce), Some(verifier)) = (state, nonce, verifier) else {
            return Err(OidcError::UnknownLogin);
        };
        if !equal_in_constant_time(state, value("state").unwrap_or_default()) {
            return Err(OidcError::UnknownLogin);
        }
        let Some(code) = value("code") else {
            let why = value("error").unwrap_or("no authorization code");
            return Err(OidcError::Refused(why.to_owned()));
        };
        let found = self.discover().await?;
        let form = format!(
            // The code is escaped as it came.
            "grant_type=authorization_code&code={code}&redirect_uri={}&code_verifier={verifier}",
            escape(back),
        );
        let tokens = self.tokens(&found, form).await?;
        let keys: Keys = fetch_json(self.web.get(&found.jwks_uri)).await?;
        let claims = verified_claims(&tokens.id_token, &keys.known(), &found.issuer, &self.client)?;
        if !equal_in_constant_time(nonce, &claims.nonce) {
            return Err(OidcError::NotAccepted(
                "the token belongs to another login".to_owned(),
            ));
        }
        let user = claims.sub.clone();
        let address = match claims.address() {
            Some(address) => Some(address),
            None => self.address(&found, &tokens, &user).await,
        };
        Ok(address.into_iter().chain([user]).collect())
    }

    /// Exchanges a code. The secret goes into a header, as every provider has to take it; into the form only
    /// where it is not taken there.
    async fn tokens(&self, found: &Discovery, form: String) -> Result<Tokens, OidcError> {
        let request = |form: String| {
            let request = self.web.post(&found.token_endpoint);
            let kind = "application/x-www-form-urlencoded";
            request.header("content-type", kind).body(form)
        };
        let client = escape(&self.client);
        let Some(Secret(secret)) = &self.secret else {
            return fetch_json(request(format!("{form}&client_id={client}"))).await;
        };
        let secret = escape(secret);
        let methods = found.token_endpoint_auth_methods_supported.as_ref();
        if methods.is_none_or(|all| all.iter().any(|method| method == "client_secret_basic")) {
            let answer = fetch_json(request(form.clone()).basic_auth(&client, Some(&secret))).await;
            match answer {
                Err(OidcError::InvalidClient(_)) => {}
                answer => return answer,
            }
        }
        let form = format!("{form}&client_id={client}&client_secret={secret}");
        fetch_json(request(form)).await
    }

    /// The verified email address from the userinfo endpoint, for tokens that have none.
    async fn address(&self, found: &Discovery, tokens: &Tokens, user: &str) -> Option<String> {
        let endpoint = found.userinfo_endpoint.as_ref()?;
        let request = self.web.get(endpoint).bearer_auth(&tokens.access_token);
        match fetch_json::<Claims>(request).await {
            Ok(claims) if claims.sub == user => claims.address(),
            Ok(_) => None,
            // A user who is registered by subject can still log in.
            Err(error) => {
                tracing::warn!(%error, "OpenID userinfo request failed; matching the user by subject only");
                None
            }
        }
    }
}

async fn fetch_json<T: DeserializeOwned>(request: reqwest::RequestBuilder) -> Result<T, OidcError> {
    let lost = |error: reqwest::Error| OidcError::Unreachable(error.to_string());
    let mut answer = request.send().await.map_err(lost)?;
    let status = answer.status();
    let mut bytes = Vec::new();
    while let Some(part) = answer.chunk().await.map_err(lost)? {
        bytes.extend_from_slice(&part);
        if bytes.len() > MAX_ANSWER_BYTES {
            return Err(OidcError::NotAccepted(
                "the response is too large".to_owned(),
            ));
        }
    }
    if !status.is_success() {
        let text: String = String::from_utf8_lossy(&bytes).chars().take(200).collect();
        let body: serde_json::Value = serde_json::from_slice(&bytes).unwrap_or_default();
        return Err(match body["error"] == "invalid_client" {
            true => OidcError::InvalidClient(format!("{status} {text}")),
            false => OidcError::Refused(format!("{status} {text}")),
        });
    }
    serde_json::from_slice(&bytes).map_err(|error| OidcError::NotAccepted(error.to_string()))
}

#[cfg(test)]
mod tests;
