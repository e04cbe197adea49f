//! Handles blob uploads: monolithic, chunked, or mounted from another repository.
//!
//! Beyond the specification, `POST .../blobs/uploads/?resume=DIGEST` resumes an earlier upload of the same blob.
//! `Range` in the response says how much was already received.

use std::time::Duration;

use http::{HeaderName, Method, StatusCode, header};
use skep_image::UploadError;
use skep_objects::reference::Reference;
use tokio::sync::SemaphorePermit;

use crate::access::Action;
use crate::answer::{Answer, CONTENT_DIGEST, Response};
use crate::call::{Call, Content, at_digest};
use crate::error::{ErrorCode, RegistryError};
use crate::range::first_byte;
use crate::registry::Registry;

/// How long a request waits until it may write.
const WRITE_PERMIT_TIMEOUT: Duration = Duration::from_secs(30);
const UPLOAD_ID: HeaderName = HeaderName::from_static("docker-upload-uuid");

impl Registry {
    /// `POST .../blobs/uploads/`
    pub(crate) async fn begin_upload(
        &self,
        call: &Call<'_>,
        name: &str,
        body: Content,
    ) -> Result<Response, RegistryError> {
        let repository = call.repository(name)?;
        call.check(Action::Push, &repository).await?;
        if self.mount(call, &repository).await? {
            let digest = call.query.get("mount").unwrap_or_default();
            return Ok(created(call, name, digest));
        }
        let whole = call.query.get("digest");
        if let Some(digest) = whole {
            at_digest(&repository, digest)?;
        }
        let begun = self.images.begin_upload(call.query.get("resume"));
        let (id, bytes) = begun.map_err(refused)?;
        let Some(digest) = whole else {
            return Ok(under_way(call, name, &id, bytes, StatusCode::ACCEPTED));
        };
        let taken = self.take(call, &id, body).await;
        if taken.is_err() {
            self.images.cancel_upload(&id);
        }
        taken?;
        self.finish(call, &repository, name, (&id, digest)).await
    }

    /// Mounts a blob from another repository, if the client may read it there.
    async fn mount(&self, call: &Call<'_>, to: &Reference) -> Result<bool, RegistryError> {
        let (Some(digest), Some(from)) = (call.query.get("mount"), call.query.get("from")) else {
            return Ok(false);
        };
        let Ok(from) = call.repository(from).and_then(|it| at_digest(&it, digest)) else {
            return Ok(false);
        };
        if call.check(Action::Pull, &from).await.is_err() || !self.has_blob(&from, digest) {
            return Ok(false);
        }
        let kept = self
            .images
            .keep_pushed_blob(&to.canonical_name(), digest, self.tags.is_some());
        kept.map_err(|error| RegistryError::of_image(ErrorCode::BlobUnknown, &error))
    }

    /// `.../blobs/uploads/<id>`
    pub(crate) async fn upload(
        &self,
        call: &Call<'_>,
        name: &str,
        id: &str,
        body: Content,
    ) -> Result<Response, RegistryError> {
        let repository = call.repository(name)?;
        call.check(Action::Push, &repository).await?;
        match call.method {
            Method::GET | Method::HEAD => {
                let bytes = self.images.upload_bytes(id).map_err(refused)?;
                Ok(under_way(call, name, id, bytes, StatusCode::NO_CONTENT))
            }
            Method::PATCH => {
                let bytes = self.take(call, id, body).await?;
                Ok(under_way(call, name, id, bytes, StatusCode::ACCEPTED))
            }
            Method::PUT => {
                let digest = call.query.get("digest").unwrap_or_default().to_owned();
                at_digest(&repository, &digest)?;
                self.take(call, id, body).await?;
                self.finish(call, &repository, name, (id, &digest)).await
            }
            Method::DELETE => {
                self.images.upload_bytes(id).map_err(refused)?;
                self.images.cancel_upload(id);
                Ok(Answer::new(StatusCode::NO_CONTENT).finish())
            }
            _ => Err(RegistryError::unsupported("this request to an upload")),
        }
    }

    /// Adds the request's body to an upload; returns its new size.
    async fn take(&self, call: &Call<'_>, id: &str, body: Content) -> Result<u64, RegistryError> {
        let _permit = self.write_permit().await?;
        let at = call.header(header::CONTENT_RANGE).map(first_byte);
        let at = at.transpose()?;
        let taken = self.images.append_upload(id, at, body).await;
        taken.map_err(refused)
    }

    async fn write_permit(&self) -> Result<SemaphorePermit<'_>, RegistryError> {
        let write_permit = tokio::time::timeout(WRITE_PERMIT_TIMEOUT, self.writers.acquire()).await;
        write_permit.ok().and_then(Result::ok).ok_or_else(|| {
            let why = "too many clients push at the same time";
            RegistryError::new(ErrorCode::TooManyRequests, why)
                .with_header(header::RETRY_AFTER, "5")
        })
    }

    async fn finish(
        &self,
        call: &Call<'_>,
        repository: &Reference,
        name: &str,
        (id, digest): (&str, &str),
    ) -> Result<Response, RegistryError> {
        let repository = repository.canonical_name();
        let kept = self
            .images
            .finish_upload(id, digest, &repository, self.tags.is_some());
        kept.await.map_err(refused)?;
        Ok(created(call, name, digest))
    }
}

fn created(call: &Call<'_>, name: &str, digest: &str) -> Response {
    let location = call.location(&format!("{name}/blobs/{digest}"));
    Answer::new(StatusCode::CREATED)
        .header(header::LOCATION, &location)
        .header(CONTENT_DIGEST, digest)
        .finish()
}

/// The location at which an upload continues, and its current size.
fn under_way(call: &Call<'_>, name: &str, id: &str, bytes: u64, status: StatusCode) -> Response {
    let location = call.location(&format!("{name}/blobs/uploads/{id}"));
    Answer::new(status)
        .header(header::LOCATION, &location)
        .header(header::RANGE, &range_of(bytes))
        .header(UPLOAD_ID, id)
        .finish()
}

/// The specification has no way to say that there is nothing.
fn range_of(bytes: u64) -> String {
    format!("0-{}", bytes.saturating_sub(1))
}

pub(crate) fn refused(error: UploadError) -> RegistryError {
    let why = error.to_string();
    match error {
        UploadError::Unknown(_) => RegistryError::new(ErrorCode::BlobUploadUnknown, why),
        UploadError::TooMany(_) => RegistryError::new(ErrorCode::TooManyRequests, why),
        UploadError::Busy(_) => {
            RegistryError::new(ErrorCode::BlobUploadInvalid, why).with_status(StatusCode::CONFLICT)
        }
        UploadError::Elsewhere { at, .. } => RegistryError::new(ErrorCode::BlobUploadInvalid, why)
            .with_status(StatusCode::RANGE_NOT_SATISFIABLE)
            .with_header(header::RANGE, &range_of(at)),
        UploadError::Idle | UploadError::Broken(_) => {
            RegistryError::new(ErrorCode::BlobUploadInvalid, why)
        }
        UploadError::Image(skep_image::ImageError::Corrupt { .. }) => {
            RegistryError::new(ErrorCode::DigestInvalid, why)
        }
        UploadError::Image(error) => RegistryError::of_image(ErrorCode::BlobUploadUnknown, &error),
    }
}
