//! Reads from a repository: manifests, configurations, layers and the list of tags.

use std::collections::HashSet;
use std::time::Duration;

use http::{Method, StatusCode, header};
use reqwest::Response;
use serde::Deserialize;
use skep_objects::reference::{Reference, is_digest};

use super::refusal::Refusal;
use super::session::{Request, Session, resolved};
use super::web::{Answer, IDLE_TIMEOUT, escaped};
use crate::ImageError;
use crate::blobs::{digest_of, verify};
use crate::manifest::{FetchedManifest, INDEX_TYPES, MANIFEST_TYPES, fetched};

/// The largest number of tags that is read.
const MAX_TAGS: usize = 10_000;
pub(super) const DIGEST_HEADER: &str = "docker-content-digest";

/// A layer that a registry has begun to send.
pub(crate) struct Layer {
    pub response: Response,
    /// Whether it begins where it was asked to, and not at the beginning.
    pub goes_on: bool,
    /// How long the next part may take.
    pub idle_timeout: Duration,
}

impl Session {
    /// The manifest or index that the session's reference leads to.
    pub async fn top(&self) -> Result<FetchedManifest, ImageError> {
        let accept: Vec<&str> = MANIFEST_TYPES.iter().chain(&INDEX_TYPES).copied().collect();
        self.fetch_manifest(self.reference(), &accept).await
    }

    /// A manifest of an index by digest.
    pub async fn manifest(&self, digest: &str) -> Result<FetchedManifest, ImageError> {
        let reference = self.reference().with_digest(digest)?;
        self.fetch_manifest(&reference, &MANIFEST_TYPES).await
    }

    async fn fetch_manifest(
        &self,
        reference: &Reference,
        accept: &[&str],
    ) -> Result<FetchedManifest, ImageError> {
        let answer = self.read(Method::GET, &named(reference), accept).await?;
        if !answer.status.is_success() {
            return Err(self.refused_manifest(&answer));
        }
        let claimed = answer.headers.get(DIGEST_HEADER);
        let claimed = claimed.and_then(|digest| digest.to_str().ok());
        // If the registry claims no digest, the computed one is used.
        let claimed = claimed.map_or_else(|| digest_of(&answer.body), str::to_owned);
        fetched(reference, answer.body.to_vec(), &claimed)
    }

    /// The digest of the session's reference, if the registry reports it without a download. This does not
    /// count against pull limits.
    pub async fn top_digest(&self) -> Result<Option<String>, ImageError> {
        let accept: Vec<&str> = MANIFEST_TYPES.iter().chain(&INDEX_TYPES).copied().collect();
        let answer = self
            .read(Method::HEAD, &named(self.reference()), &accept)
            .await?;
        let digest = answer.headers.get(DIGEST_HEADER);
        let digest = digest.and_then(|digest| digest.to_str().ok());
        let is_sound = answer.status == StatusCode::OK;
        Ok(digest
            .filter(|digest| is_sound && is_digest(digest))
            .map(str::to_owned))
    }

    async fn read(
        &self,
        method: Method,
        path: &str,
        accept: &[&str],
    ) -> Result<Answer, ImageError> {
        let mut request = Request::new(method, self.url(path));
        if !accept.is_empty() {
            request = request.header(header::ACCEPT, &accept.join(", "))?;
        }
        Answer::read(self.execute(&request).await?).await
    }

    /// The error as the pulling client receives it.
    fn refused(&self, answer: &Answer) -> ImageError {
        Refusal::of(answer).of_pull(self.reference())
    }

    /// The same of a manifest. Some registries say that there is none without any word.
    fn refused_manifest(&self, answer: &Answer) -> ImageError {
        match self.refused(answer) {
            ImageError::Registry(_) if answer.status == StatusCode::NOT_FOUND => {
                ImageError::NotInRegistry(format!(
                    "manifest for {} not found: manifest unknown: manifest unknown",
                    self.reference().familiar()
                ))
            }
            error => error,
        }
    }

    /// The repository's tags, page by page. The end is where nothing new comes: a registry that knows no
    /// pages tells all each time.
    pub async fn tags(&self) -> Result<Vec<String>, ImageError> {
        #[derive(Deserialize)]
        struct Page {
            tags: Option<Vec<String>>,
        }
        let (mut tags, mut known) = (Vec::new(), HashSet::new());
        let mut url = self.url("tags/list");
        loop {
            let page = self
                .execute(&Request::new(Method::GET, url.clone()))
                .await?;
            let answer = Answer::read(page).await?;
            if !answer.status.is_success() {
                return Err(self.refused(&answer));
            }
            let page: Page = serde_json::from_slice(&answer.body)
                .map_err(|error| ImageError::invalid("list of tags", error))?;
            let page = page.tags.unwrap_or_default().into_iter();
            let new: Vec<String> = page.filter(|tag| known.insert(tag.clone())).collect();
            let Some(last) = new.last() else {
                return Ok(tags);
            };
            url = match next_page(&answer) {
                Some(link) => resolved(&url, &link)?,
                // Some have pages, and do not say where the next is.
                None => self.url(&format!("tags/list?last={}", escaped(last))),
            };
            tags.extend(new);
            if tags.len() > MAX_TAGS {
                let why = format!("there are more than {MAX_TAGS}");
                return Err(ImageError::invalid("list of tags", why));
            }
        }
    }

    /// A config blob.
    pub async fn document(&self, digest: &str) -> Result<Vec<u8>, ImageError> {
        let answer = self
            .read(Method::GET, &format!("blobs/{digest}"), &[])
            .await?;
        if !answer.status.is_success() {
            return Err(self.refused(&answer));
        }
        verify("image config", digest, &digest_of(&answer.body))?;
        Ok(answer.body.to_vec())
    }

    /// Asks for a layer, from a byte on; the registry may begin at the beginning all the same.
    pub async fn layer(&self, digest: &str, from: u64) -> Result<Layer, ImageError> {
        let mut request = Request::new(Method::GET, self.url(&format!("blobs/{digest}")));
        if from > 0 {
            request = request.header(header::RANGE, &format!("bytes={from}-"))?;
        }
        let mut response = self.execute(&request).await?;
        if response.status() == StatusCode::RANGE_NOT_SATISFIABLE {
            request.headers.remove(header::RANGE);
            response = self.execute(&request).await?;
        }
        if !response.status().is_success() {
            return Err(self.refused(&Answer::read(response).await?));
        }
        let range = response.headers().get(header::CONTENT_RANGE);
        let range = range.and_then(|range| range.to_str().ok());
        let begins = |range: &str| range.starts_with(&format!("bytes {from}-"));
        Ok(Layer {
            goes_on: response.status() == StatusCode::PARTIAL_CONTENT && range.is_none_or(begins),
            idle_timeout: IDLE_TIMEOUT,
            response,
        })
    }
}

/// The path of a manifest in its repository.
pub(super) fn named(reference: &Reference) -> String {
    let name = reference.digest().or(reference.tag()).unwrap_or("latest");
    format!("manifests/{name}")
}

/// The address of the next page, from the header `Link`.
pub(super) fn next_page(answer: &Answer) -> Option<String> {
    let values = answer.headers.get_all(header::LINK).iter();
    let links = values.filter_map(|value| value.to_str().ok());
    links.flat_map(|links| links.split(',')).find_map(|link| {
        let (address, parameters) = link.trim().strip_prefix('<')?.split_once('>')?;
        let is_next = parameters.split(';').any(|parameter| {
            let (name, value) = parameter.split_once('=').unwrap_or_default();
            name.trim() == "rel" && value.trim().trim_matches('"') == "next"
        });
        is_next.then(|| address.to_owned())
    })
}
