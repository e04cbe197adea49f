//! Logs in to a registry with what `/v2/` asks for, a password or a token.

use http::StatusCode;
use skep_objects::reference::DEFAULT_DOMAIN;

use super::challenge::Challenge;
use super::credentials::RegistryAuth;
use super::refusal::Refusal;
use super::route::addresses_of_registry;
use super::session::web_client;
use super::swarm_member::Caller;
use super::token;
use super::web::{Answer, WebClient};
use crate::{ImageError, Images};

impl Images {
    /// Tries credentials at a registry: `https://index.docker.io/v1/`, or `host[:port]`. Where
    /// http is allowed, https comes first. Gives the token to keep in place of the password, where
    /// the registry has such.
    pub async fn login(&self, server: &str, auth: &RegistryAuth) -> Result<String, ImageError> {
        let config = self.0.registry.config();
        let mut failure = None;
        for address in addresses_of_registry(host_of(server), &config).await {
            let web = web_client(&address, &config, Caller::User)?;
            match sign_in(&web, &format!("{}/v2/", address.url), auth).await {
                Err(error) if error.is_unreachable() => failure = Some(error),
                result => return result,
            }
        }
        Err(failure.unwrap_or_else(|| ImageError::Unreachable(format!("no registry at {server}"))))
    }
}

/// The registry that a server's name or address means.
fn host_of(server: &str) -> &str {
    let rest = server.split_once("://").map_or(server, |(_, rest)| rest);
    match rest.split('/').next().unwrap_or(rest) {
        "" => DEFAULT_DOMAIN,
        host => host,
    }
}

async fn sign_in(web: &WebClient, url: &str, auth: &RegistryAuth) -> Result<String, ImageError> {
    let refused = |refusal: &Refusal| match refusal.status {
        StatusCode::UNAUTHORIZED => {
            ImageError::LoginRefused(format!("Get {url:?}: {}", refusal.text()))
        }
        status => ImageError::Registry(format!(
            "login attempt to {url} failed with status: {status}"
        )),
    };
    let of = |answer: &Answer| refused(&Refusal::of(answer));
    let first = web.get(url, None).await?;
    if first.status.is_success() {
        return Ok(String::new());
    }
    if first.status != StatusCode::UNAUTHORIZED {
        return Err(of(&first));
    }
    let basic = auth.basic();
    let (proof, identity) = match Challenge::of(&first.headers) {
        Some(Challenge::Bearer { realm, service })
            if basic.is_some() || !auth.identitytoken.is_empty() =>
        {
            match token::fetch(web, (&realm, &service), &[], auth).await? {
                Ok(token) => (format!("Bearer {}", token.access), token.refresh),
                Err(refusal) if refusal.status != StatusCode::UNAUTHORIZED => {
                    return Err(refusal.to(&format!("Get {url:?}")));
                }
                Err(refusal) => return Err(refused(&refusal)),
            }
        }
        _ => (basic.ok_or_else(|| of(&first))?, String::new()),
    };
    let second = web.get(url, Some(&proof)).await?;
    match second.status.is_success() {
        true => Ok(identity),
        false => Err(of(&second)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_meant_by_its_host() {
        assert_eq!(host_of("https://index.docker.io/v1/"), "index.docker.io");
        assert_eq!(host_of(""), DEFAULT_DOMAIN);
        assert_eq!(host_of("registry.example:5000"), "registry.example:5000");
        assert_eq!(host_of("http://a.example/v2/"), "a.example");
    }
}
