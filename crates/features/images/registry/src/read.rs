//! Reading manifests and blobs.

use http::{StatusCode, header};
use skep_image::ServedBlob;
use skep_objects::reference::Reference;

use crate::access::Action;
use crate::answer::{Answer, CONTENT_DIGEST, Response};
use crate::call::{Call, at, at_digest};
use crate::error::{ErrorCode, RegistryError};
use crate::range::{AskedPart, asked_part};
use crate::registry::{Backend, Registry};

impl Registry {
    pub(crate) async fn manifest(
        &self,
        call: &Call<'_>,
        name: &str,
        tag_or_digest: &str,
    ) -> Result<Response, RegistryError> {
        let reference = at(&call.repository(name)?, tag_or_digest)?;
        if let Some(digest) = reference.digest() {
            // Before the access check, which needs the content to be here.
            self.images.arrived(digest).await;
        }
        call.check(Action::Pull, &reference).await?;
        let unknown = |error| RegistryError::of_image(ErrorCode::ManifestUnknown, &error);
        let found = match self.backend {
            Backend::Images => {
                let served = self.images.served_manifest(&reference, takes_index(call));
                served.await.map_err(unknown)?
            }
            Backend::Repositories => {
                let repository = call.repository(name)?;
                let found = self.pushed_manifest(&repository, tag_or_digest).await?;
                found.ok_or_else(|| {
                    let why = format!("manifest {tag_or_digest} of {name} is not known");
                    RegistryError::new(ErrorCode::ManifestUnknown, why)
                })?
            }
        };
        Ok(Answer::with_body(StatusCode::OK, found.content)
            .header(header::CONTENT_TYPE, &found.media_type)
            .header(header::ETAG, &format!("\"{}\"", found.digest))
            .header(CONTENT_DIGEST, &found.digest)
            .finish())
    }

    /// Whether a blob can be read from a repository. The engine's images are one store.
    pub(crate) fn has_blob(&self, repository: &Reference, digest: &str) -> bool {
        match self.backend {
            Backend::Images => true,
            Backend::Repositories => {
                let name = repository.canonical_name();
                let has_it = |repository: &skep_image::Repository| repository.has_blob(digest);
                self.images.with_repository(&name, has_it) == Some(true)
            }
        }
    }

    pub(crate) async fn blob(
        &self,
        call: &Call<'_>,
        name: &str,
        digest: &str,
    ) -> Result<Response, RegistryError> {
        let reference = at_digest(&call.repository(name)?, digest)?;
        self.images.arrived(digest).await;
        call.check(Action::Pull, &reference).await?;
        // A client that pushes skips the blobs that it finds.
        if call.method == http::Method::HEAD
            && self.tags.is_some()
            && call.check(Action::Push, &reference).await.is_ok()
        {
            self.reserve_blob(&call.repository(name)?, digest).await?;
        }
        let has_it = self.has_blob(&reference, digest);
        let here = has_it.then(|| self.images.served_blob(digest)).flatten();
        let blob = match here {
            Some(here) => Some(here),
            None => self.blob_elsewhere(&call.repository(name)?, digest).await,
        };
        let blob = blob.ok_or_else(|| {
            let why = format!("blob {digest} is not in {name}");
            RegistryError::new(ErrorCode::BlobUnknown, why)
        })?;
        let answer = part_of(call, digest, &blob)?;
        Ok(answer
            .header(header::CONTENT_TYPE, "application/octet-stream")
            .header(header::ACCEPT_RANGES, "bytes")
            .header(header::ETAG, &format!("\"{digest}\""))
            .header(CONTENT_DIGEST, digest)
            .finish())
    }
}

/// The part of a blob that the client asks for.
fn part_of(call: &Call<'_>, digest: &str, blob: &ServedBlob) -> Result<Answer, RegistryError> {
    let length = blob.bytes;
    match asked_part(call.header(header::RANGE), length) {
        AskedPart::Whole => Ok(Answer::stream(StatusCode::OK, length, blob.read(0..length))),
        AskedPart::Part(part) => {
            let shown = format!("bytes {}-{}/{length}", part.start, part.end - 1);
            let bytes = part.end - part.start;
            let answer = Answer::stream(StatusCode::PARTIAL_CONTENT, bytes, blob.read(part));
            Ok(answer.header(header::CONTENT_RANGE, &shown))
        }
        AskedPart::Outside => {
            let why = format!("blob {digest} has {length} bytes");
            Err(RegistryError::new(ErrorCode::SizeInvalid, why)
                .with_status(StatusCode::RANGE_NOT_SATISFIABLE)
                .with_header(header::CONTENT_RANGE, &format!("bytes */{length}")))
        }
    }
}

/// Whether the client accepts an index. A client that does not say accepts anything.
fn takes_index(call: &Call<'_>) -> bool {
    let all = call.headers.get_all(header::ACCEPT).into_iter();
    let mut all = all.filter_map(|value| value.to_str().ok()).peekable();
    all.peek().is_none()
        || all.any(|accepts| {
            accepts.contains("image.index")
                || accepts.contains("manifest.list")
                || accepts.contains("*/*")
        })
}
