//! Searching a registry that offers it: Docker's first protocol, which Docker Hub still speaks.

use serde::Deserialize;
use skep_objects::reference::Reference;

use super::credentials::RegistryAuth;
use super::documents::next_page;
use super::insecure::is_insecure;
use super::route::addresses_at;
use super::session::{is_same_server, resolved, web_client};
use super::swarm_member::Caller;
use super::web::{WebClient, escaped};
use crate::{ImageError, Images};

const HUB_INDEX: &str = "index.docker.io";

/// Bounds of how many results are asked for, and the default.
const LIMITS: std::ops::RangeInclusive<u32> = 1..=100;
const DEFAULT_LIMIT: u32 = 25;

/// An image that a registry found.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, serde::Serialize)]
#[serde(default)]
pub struct SearchResult {
    pub star_count: i64,
    /// Whether it is one of Docker's own.
    pub is_official: bool,
    pub name: String,
    /// Whether the registry built it; no longer in use.
    pub is_automated: bool,
    /// The description by its author.
    pub description: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Results {
    results: Vec<SearchResult>,
    page: usize,
    num_pages: usize,
}

impl Images {
    /// Images that a term finds; `registry.example/term` asks that registry.
    pub async fn search(
        &self,
        term: &str,
        limit: Option<u32>,
        auth: &RegistryAuth,
    ) -> Result<Vec<SearchResult>, ImageError> {
        if term.contains("://") {
            return Err(ImageError::invalid(
                "repository name",
                format!("repository name ({term}) should not have a scheme"),
            ));
        }
        let limit = limit.unwrap_or(DEFAULT_LIMIT);
        if !LIMITS.contains(&limit) {
            return Err(ImageError::invalid(
                "limit",
                format!(
                    "limit {limit} is outside the range of [{}, {}]",
                    LIMITS.start(),
                    LIMITS.end()
                ),
            ));
        }
        let (host, term) = split_term(term);
        let config = self.0.registry.config();
        let unchecked = host != HUB_INDEX && is_insecure(&host, &config.insecure).await;
        let mut failure = None;
        for address in addresses_at(&host, unchecked) {
            let web = web_client(&address, &config, Caller::User)?;
            let first = format!("{}/v1/search?q={}&n={limit}", address.url, escaped(&term));
            match pages(&web, first, limit as usize, auth.basic().as_deref()).await {
                Err(error) if error.is_unreachable() => failure = Some(error),
                found => return found,
            }
        }
        Err(failure.unwrap_or_else(|| ImageError::Unreachable(format!("no registry at {host}"))))
    }
}

/// Asks for further pages until there are `limit` results, or no more.
async fn pages(
    web: &WebClient,
    first: String,
    limit: usize,
    authorization: Option<&str>,
) -> Result<Vec<SearchResult>, ImageError> {
    let mut found = Vec::new();
    let mut url = first.clone();
    loop {
        let answer = web.get(&url, authorization).await?;
        if !answer.status.is_success() {
            return Err(ImageError::Registry(format!(
                "Unexpected status code {}",
                answer.status.as_u16()
            )));
        }
        let page: Results = serde_json::from_slice(&answer.body)
            .map_err(|error| ImageError::invalid("registry response", error))?;
        let is_last = page.results.is_empty();
        found.extend(page.results);
        found.truncate(limit);
        if is_last || found.len() == limit {
            return Ok(found);
        }
        url = match next_page(&answer) {
            Some(link) => resolved(&url, &link)?,
            None if page.page < page.num_pages => format!("{first}&page={}", page.page + 1),
            None => return Ok(found),
        };
        if !is_same_server(&url, &first) {
            return Ok(found);
        }
    }
}

/// The registry that a term names, and the term for it.
fn split_term(term: &str) -> (String, String) {
    let named = term
        .split_once('/')
        .filter(|(host, _)| host.contains(['.', ':']) || *host == "localhost");
    match named {
        Some((host, rest)) if !matches!(host, "docker.io" | "index.docker.io") => {
            (host.to_owned(), rest.to_owned())
        }
        // Official images are found by their short names.
        _ => {
            let full = Reference::parse(term).map(|reference| reference.familiar_name());
            (
                HUB_INDEX.to_owned(),
                full.unwrap_or_else(|_| term.to_owned()),
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_term_may_name_its_registry() {
        let check = |term: &str, host: &str, rest: &str| {
            assert_eq!(
                split_term(term),
                (host.to_owned(), rest.to_owned()),
                "{term}"
            );
        };
        check("nginx", HUB_INDEX, "nginx");
        check("library/nginx", HUB_INDEX, "nginx");
        check("some/thing", HUB_INDEX, "some/thing");
        check("127.0.0.1:5000/x", "127.0.0.1:5000", "x");
    }
}
