//! Fetches bearer tokens from a registry's token server, with a password or an identity token.
//!
//! The protocol is the Docker registry's. A request with a password, or without credentials, is a GET.
//! A request with an identity token, which is an OAuth2 refresh token, is a POST.

use std::time::{Duration, Instant};

use http::{Method, header};
use serde::Deserialize;

use super::credentials::RegistryAuth;
use super::refusal::Refusal;
use super::web::{Answer, WebClient, escaped};
use crate::ImageError;

/// The client id, for the server's records.
const CLIENT_ID: &str = "docker";
/// No server may give a token that is good for less.
const MIN_LIFETIME: Duration = Duration::from_secs(60);
const MAX_LIFETIME: Duration = Duration::from_secs(24 * 3600);

#[derive(Clone)]
pub(super) struct Token {
    /// What goes into `Authorization`, after `Bearer`.
    pub access: String,
    /// What it may be renewed with; empty when nothing was given.
    pub refresh: String,
    pub renew_at: Instant,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct TokenResponse {
    token: String,
    access_token: String,
    refresh_token: String,
    expires_in: u64,
}

/// Asks `realm` for a token, for a password or an identity token as `auth` has it; without a scope it
/// only proves the identity. The refusal is the server's.
pub(super) async fn fetch(
    web: &WebClient,
    (realm, service): (&str, &str),
    scopes: &[String],
    auth: &RegistryAuth,
) -> Result<Result<Token, Refusal>, ImageError> {
    let request = if auth.identitytoken.is_empty() {
        let account = auth.account().filter(|(_, password)| !password.is_empty());
        let account = account.map(|(user, _)| user);
        let url = with_query(realm, service, scopes, account.as_deref());
        let request = web.request(Method::GET, &url);
        match auth.basic().filter(|_| account.is_some()) {
            Some(basic) => request.header(header::AUTHORIZATION, basic),
            None => request,
        }
    } else {
        let form = "application/x-www-form-urlencoded";
        let request = web.request(Method::POST, realm);
        request.header(header::CONTENT_TYPE, form).body(exchange(
            service,
            scopes,
            &auth.identitytoken,
        ))
    };
    let answer = Answer::read(web.send(request).await?).await?;
    if !answer.status.is_success() {
        return Ok(Err(Refusal::of(&answer)));
    }
    let given: TokenResponse = serde_json::from_slice(&answer.body)
        .map_err(|error| ImageError::invalid("token", error))?;
    let access = match given.access_token.is_empty() {
        true => given.token,
        false => given.access_token,
    };
    if access.is_empty() {
        return Err(ImageError::Registry(
            "authorization server did not include a token in the response".to_owned(),
        ));
    }
    let life = Duration::from_secs(given.expires_in).clamp(MIN_LIFETIME, MAX_LIFETIME);
    Ok(Ok(Token {
        access,
        refresh: given.refresh_token,
        // Well before its end: a request may wait for others.
        renew_at: Instant::now() + life / 2,
    }))
}

/// The form that exchanges an identity token.
fn exchange(service: &str, scopes: &[String], identity: &str) -> String {
    let mut fields = vec![
        ("client_id", CLIENT_ID.to_owned()),
        ("grant_type", "refresh_token".to_owned()),
        ("refresh_token", identity.to_owned()),
        ("service", service.to_owned()),
    ];
    if !scopes.is_empty() {
        fields.push(("scope", scopes.join(" ")));
    }
    let pairs = fields
        .iter()
        .map(|(name, value)| format!("{name}={}", escaped(value)));
    pairs.collect::<Vec<_>>().join("&")
}

fn with_query(realm: &str, service: &str, scopes: &[String], account: Option<&str>) -> String {
    let mut pairs = Vec::new();
    pairs.extend(account.map(|account| ("account", account)));
    pairs.extend([("client_id", CLIENT_ID), ("offline_token", "true")]);
    pairs.push(("service", service));
    pairs.extend(scopes.iter().map(|scope| ("scope", scope.as_str())));
    let pairs: Vec<String> = pairs
        .iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| format!("{name}={}", escaped(value)))
        .collect();
    let mark = if realm.contains('?') { '&' } else { '?' };
    format!("{realm}{mark}{}", pairs.join("&"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_asked_for_by_name_scope_and_account() {
        let scopes = ["r:x:pull".to_owned(), "r:y:pull".to_owned()];
        assert_eq!(
            with_query("http://a/t", "s t", &scopes, Some("me")),
            "http://a/t?account=me&client_id=docker&offline_token=true&service=s%20t&scope=r%3Ax%3Apull&scope=r%3Ay%3Apull"
        );
        assert_eq!(
            with_query("http://a/t?x=1", "", &[], None),
            "http://a/t?x=1&client_id=docker&offline_token=true"
        );
        assert_eq!(
            exchange("s", &scopes, "1+1"),
            "client_id=docker&grant_type=refresh_token&refresh_token=1%2B1&service=s&scope=r%3Ax%3Apull%20r%3Ay%3Apull"
        );
    }
}
