//! Fetching a root file system that is to become an image: `docker import URL`.

use std::io::{self, Read};
use std::time::SystemTime;

use futures::{StreamExt, TryStreamExt, stream};
use http::header::{AUTHORIZATION, LAST_MODIFIED};
use http::{Method, StatusCode};
use skep_objects::ErrorKind;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc2822;
use tokio_util::io::{StreamReader, SyncIoBridge};
use tokio_util::sync::CancellationToken;

use super::error::ImageError;
use super::progress::{PROGRESS_INTERVAL_BYTES, Progress};
use super::registry::{WebClient, next_part};
use crate::pipe::CancellableInput;

/// So much of an error's page is reported.
const MAX_ERROR_PAGE_BYTES: usize = 4 << 10;

/// A file that a web server has begun to send.
#[derive(Debug)]
pub struct Download {
    url: String,
    answer: reqwest::Response,
}

impl super::Images {
    /// Asks for a file; without a scheme by http, as Docker does.
    pub async fn open_url(&self, source: &str) -> Result<Download, ImageError> {
        self.open_url_as(source, None).await
    }

    /// The same with an `Authorization` header.
    pub async fn open_url_as(
        &self,
        source: &str,
        authorization: Option<&str>,
    ) -> Result<Download, ImageError> {
        let url = match source.contains("://") {
            true => source.to_owned(),
            false => format!("http://{source}"),
        };
        let web = WebClient::for_anybody(&self.0.registry.config().proxies)?;
        let mut request = web.request(Method::GET, &url);
        if let Some(authorization) = authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let answer = web.send(request).await?;
        if answer.status().as_u16() < 400 {
            return Ok(Download { url, answer });
        }
        let kind = match answer.status() {
            StatusCode::NOT_FOUND => ErrorKind::NotFound,
            StatusCode::BAD_REQUEST => ErrorKind::InvalidArgument,
            StatusCode::UNAUTHORIZED => ErrorKind::Unauthenticated,
            StatusCode::FORBIDDEN => ErrorKind::NotAllowed,
            _ => ErrorKind::Internal,
        };
        let status = answer.status();
        let page = error_page(answer).await;
        let text = format!("failed to GET {url} with status {status}: {page}");
        Err(ImageError::Download { kind, text })
    }
}

impl Download {
    /// When the server says that the file was changed.
    pub fn last_modified(&self) -> Option<SystemTime> {
        let value = self.answer.headers().get(LAST_MODIFIED)?.to_str().ok()?;
        let time = OffsetDateTime::parse(value, &Rfc2822).ok()?;
        Some(time.into())
    }

    /// Yields data as it arrives, until the reader is dropped; for a thread that may block. Must be called
    /// within the runtime.
    pub fn read(self, progress: &Progress, over: CancellationToken) -> impl Read + use<> {
        progress.status(format!("Downloading from {}", self.url));
        let total = self.answer.content_length().unwrap_or_default();
        let parts = stream::try_unfold(self.answer, |mut answer| async move {
            let part = next_part(&mut answer).await?;
            Ok::<_, io::Error>(part.map(|part| (part, answer)))
        });
        let (progress, mut read, mut reported) = (progress.clone(), 0, 0);
        let parts = parts.inspect_ok(move |part| {
            read += part.len() as u64;
            if read - reported >= PROGRESS_INTERVAL_BYTES || read == total {
                reported = read;
                progress.bytes("", "Importing", read, total);
            }
        });
        SyncIoBridge::new(CancellableInput {
            from: Box::new(StreamReader::new(parts.boxed())),
            over: Box::pin(over.cancelled_owned()),
        })
    }
}

async fn error_page(mut answer: reqwest::Response) -> String {
    let mut page = Vec::new();
    while page.len() < MAX_ERROR_PAGE_BYTES
        && let Ok(Some(part)) = next_part(&mut answer).await
    {
        page.extend_from_slice(&part);
    }
    page.truncate(MAX_ERROR_PAGE_BYTES);
    String::from_utf8_lossy(&page).into_owned()
}
