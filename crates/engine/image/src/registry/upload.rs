//! Uploads an image: first the layers and configurations that the repository lacks, then the manifest.

use http::{Method, StatusCode, header};
use reqwest::{Response, Url};

use super::documents::named;
use super::file_upload::{ANSWER_TIMEOUT, FileUpload};
use super::refusal::Refusal;
use super::session::{Body, Request, Session, resolved};
use super::web::Answer;
use crate::ImageError;

/// Other repositories that are asked for a blob before it is sent.
const MAX_MOUNTS: usize = 3;

/// How a blob got into the repository.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum BlobOrigin {
    Existing,
    /// From another repository of the registry.
    Mounted(String),
    Uploaded,
}

impl Session {
    /// Puts a blob into the repository: mounts it from one of `others` if the registry has it there,
    /// otherwise uploads it.
    pub async fn ensure_blob(
        &self,
        digest: &str,
        file: &FileUpload,
        others: &[String],
    ) -> Result<BlobOrigin, ImageError> {
        let look = Request::new(Method::HEAD, self.url(&format!("blobs/{digest}")));
        // Some registries answer in unexpected ways. Everything but a clear success means that the blob
        // is missing.
        if self.execute(&look).await?.status() == StatusCode::OK {
            return Ok(BlobOrigin::Existing);
        }
        let mut upload = None;
        for other in others.iter().take(MAX_MOUNTS) {
            match self.mount(digest, other).await? {
                MountOutcome::Mounted => return Ok(BlobOrigin::Mounted(other.clone())),
                MountOutcome::UploadStarted(location) => {
                    if let Some(unused) = upload.replace(location) {
                        self.cancel_upload(&unused).await;
                    }
                }
                MountOutcome::Refused => {}
            }
        }
        let upload = match upload {
            Some(upload) => upload,
            None => self.begin_upload().await?,
        };
        self.upload_file(digest, file, &upload).await?;
        Ok(BlobOrigin::Uploaded)
    }

    /// Asks for a blob of another repository; a registry that does not have it begins an upload.
    async fn mount(&self, digest: &str, other: &str) -> Result<MountOutcome, ImageError> {
        let url = self.url(&format!("blobs/uploads/?mount={digest}&from={other}"));
        let mut request = Request::new(Method::POST, url);
        request.from = Some(other);
        let response = match self.execute(&request).await {
            Ok(response) => response,
            // No token for the other repository: it is another's.
            Err(ImageError::Registry(_)) => return Ok(MountOutcome::Refused),
            Err(error) => return Err(error),
        };
        Ok(match response.status() {
            StatusCode::CREATED => MountOutcome::Mounted,
            StatusCode::ACCEPTED => MountOutcome::UploadStarted(location(&request.url, &response)?),
            _ => MountOutcome::Refused,
        })
    }

    /// Begins an upload. A client that may not push is refused here.
    pub async fn begin_upload(&self) -> Result<String, ImageError> {
        let request = Request::new(Method::POST, self.url("blobs/uploads/"));
        let response = accepted(self.execute(&request).await?).await?;
        location(&request.url, &response)
    }

    /// Uploads a blob in one request. If the registry does not support that, the blob is streamed and a
    /// second request completes the upload.
    async fn upload_file(
        &self,
        digest: &str,
        file: &FileUpload,
        upload: &str,
    ) -> Result<(), ImageError> {
        let mut whole = Request::new(Method::PUT, with_digest(upload, digest)?);
        whole.body = Body::File(file);
        let response = self.execute(&whole).await?;
        if !refuses_single_request(response.status()) {
            return accepted(response).await.map(drop);
        }
        let upload = self.stream_file(file, self.begin_upload().await?).await?;
        self.finish_upload(&upload, digest).await
    }

    /// Sends a file whose digest may not be known yet. Returns where the upload continues, for [`Self::finish_upload`].
    pub async fn stream_file(
        &self,
        file: &FileUpload,
        upload: String,
    ) -> Result<String, ImageError> {
        let mut stream = Request::new(Method::PATCH, upload);
        stream.body = Body::File(file);
        let response = accepted(self.execute(&stream).await?).await?;
        location(&stream.url, &response)
    }

    /// Makes a blob of what was streamed.
    pub async fn finish_upload(&self, upload: &str, digest: &str) -> Result<(), ImageError> {
        let mut end = Request::new(Method::PUT, with_digest(upload, digest)?);
        end.deadline = ANSWER_TIMEOUT;
        accepted(self.execute(&end).await?).await.map(drop)
    }

    /// Cancels an upload. Errors are ignored, because the registry expires uploads itself.
    async fn cancel_upload(&self, upload: &str) {
        let _ = self
            .execute(&Request::new(Method::DELETE, upload.to_owned()))
            .await;
    }

    /// Gives the session's reference a manifest.
    pub async fn put_manifest(&self, kind: &str, manifest: Vec<u8>) -> Result<(), ImageError> {
        self.put(&named(self.reference()), kind, manifest).await
    }

    /// Puts a manifest into the repository by its digest alone.
    pub async fn put_manifest_at(
        &self,
        digest: &str,
        kind: &str,
        manifest: Vec<u8>,
    ) -> Result<(), ImageError> {
        self.put(&format!("manifests/{digest}"), kind, manifest)
            .await
    }

    async fn put(&self, path: &str, kind: &str, manifest: Vec<u8>) -> Result<(), ImageError> {
        let url = self.url(path);
        let mut request = Request::new(Method::PUT, url).header(header::CONTENT_TYPE, kind)?;
        request.body = Body::Document(manifest.into());
        accepted(self.execute(&request).await?).await.map(drop)
    }
}

fn location(asked: &str, response: &Response) -> Result<String, ImageError> {
    let location = response.headers().get(header::LOCATION);
    match location.and_then(|location| location.to_str().ok()) {
        Some(location) => resolved(asked, location),
        None => Err(ImageError::invalid(
            "registry response",
            "it has no upload location",
        )),
    }
}

enum MountOutcome {
    Mounted,
    UploadStarted(String),
    Refused,
}

/// Whether a registry rejected the upload method, rather than the content or the user.
fn refuses_single_request(status: StatusCode) -> bool {
    matches!(
        status,
        StatusCode::BAD_REQUEST
            | StatusCode::NOT_FOUND
            | StatusCode::METHOD_NOT_ALLOWED
            | StatusCode::LENGTH_REQUIRED
            | StatusCode::UNSUPPORTED_MEDIA_TYPE
            | StatusCode::RANGE_NOT_SATISFIABLE
            | StatusCode::NOT_IMPLEMENTED
    )
}

fn with_digest(upload: &str, digest: &str) -> Result<String, ImageError> {
    let mut url = Url::parse(upload)
        .map_err(|error| ImageError::invalid("URL returned by the registry", error))?;
    url.query_pairs_mut().append_pair("digest", digest);
    Ok(url.into())
}

async fn accepted(response: Response) -> Result<Response, ImageError> {
    if response.status().is_success() {
        return Ok(response);
    }
    Err(Refusal::of(&Answer::read(response).await?).of_push())
}
