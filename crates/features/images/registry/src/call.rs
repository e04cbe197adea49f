//! A request as the routes see it.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use http::{HeaderMap, HeaderName, Method};
use skep_objects::reference::{DEFAULT_DOMAIN, Reference, is_digest};

use crate::access::{Access, Action};
use crate::error::{ErrorCode, RegistryError};
use crate::query::Query;

/// Larger manifests are refused. The specification wants 4 MiB at least.
const MAX_MANIFEST_BYTES: usize = 8 << 20;
/// How long a client may take for the next part of a manifest.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// What a client sends, as it comes.
pub(crate) type Content = Pin<Box<dyn Stream<Item = Result<Bytes, String>> + Send>>;

/// The head of a request.
pub(crate) struct Call<'a> {
    pub method: Method,
    /// The registry that repositories are of; none is the default one.
    pub domain: Option<String>,
    pub headers: HeaderMap,
    pub query: Query,
    pub access: &'a dyn Access,
}

impl Call<'_> {
    pub fn header(&self, name: HeaderName) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// The repository of this name, of the registry that the request is about.
    pub fn repository(&self, name: &str) -> Result<Reference, RegistryError> {
        let domain = self.domain.as_deref().unwrap_or(DEFAULT_DOMAIN);
        let invalid = |why: String| RegistryError::new(ErrorCode::NameInvalid, why);
        let reference = Reference::parse(&format!("{domain}/{name}"))
            .map_err(|error| invalid(format!("{name}: {error}")))?;
        match reference.tag().is_some() || reference.digest().is_some() {
            true => Err(invalid(format!("invalid repository name {name}"))),
            false => Ok(reference),
        }
    }

    pub async fn check(&self, action: Action, reference: &Reference) -> Result<(), RegistryError> {
        self.access.check(action, Some(reference)).await
    }

    /// A path of this registry, as the next request is to ask for it.
    pub fn location(&self, path: &str) -> String {
        match self.query.get("ns") {
            Some(domain) => format!("/v2/{path}?ns={domain}"),
            None => format!("/v2/{path}"),
        }
    }
}

/// Reads a whole body, which is a manifest.
pub(crate) async fn read_manifest(mut body: Content) -> Result<Vec<u8>, RegistryError> {
    let broken = |why: String| RegistryError::new(ErrorCode::ManifestInvalid, why);
    let mut content = Vec::new();
    loop {
        let part = tokio::time::timeout(IDLE_TIMEOUT, body.next()).await;
        let part = part.map_err(|_| broken("timed out reading the manifest".to_owned()))?;
        let Some(part) = part.transpose().map_err(broken)? else {
            return Ok(content);
        };
        if content.len() + part.len() > MAX_MANIFEST_BYTES {
            let why = format!("a manifest has {MAX_MANIFEST_BYTES} bytes at most");
            return Err(RegistryError::new(ErrorCode::SizeInvalid, why));
        }
        content.extend_from_slice(&part);
    }
}

/// The reference with a tag or a digest, as a path names a manifest.
pub(crate) fn at(repository: &Reference, tag_or_digest: &str) -> Result<Reference, RegistryError> {
    if tag_or_digest.contains(':') {
        return at_digest(repository, tag_or_digest);
    }
    let why = |error| format!("tag {tag_or_digest:?}: {error}");
    let named = repository.with_tag(tag_or_digest);
    named.map_err(|error| RegistryError::new(ErrorCode::ManifestInvalid, why(error)))
}

pub(crate) fn at_digest(repository: &Reference, digest: &str) -> Result<Reference, RegistryError> {
    let invalid = || {
        let why = format!("{digest:?} is not a sha256 digest");
        RegistryError::new(ErrorCode::DigestInvalid, why)
    };
    match is_digest(digest) {
        true => repository.with_digest(digest).map_err(|_| invalid()),
        false => Err(invalid()),
    }
}
