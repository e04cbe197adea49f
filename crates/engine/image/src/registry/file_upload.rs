//! Uploads a file to a registry, with progress and a limit for stalled transfers.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use http::header;
use reqwest::{Body, RequestBuilder, Response};
use tokio_util::io::ReaderStream;

use super::web::{IDLE_TIMEOUT, WebClient};
use crate::growing_file::GrowingFile;
use crate::{ImageError, Progress};

const CHUNK_BYTES: usize = 1 << 20;
/// A registry may copy and hash what it got before it answers.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(900);

pub(crate) struct FileUpload {
    pub content: FileContent,
    pub name: String,
    pub progress: Progress,
}

/// What is sent of a file.
#[derive(Debug, Clone)]
pub(crate) enum FileContent {
    Whole {
        path: PathBuf,
        bytes: u64,
    },
    /// All that is written until it is whole.
    Growing(GrowingFile),
}

impl FileContent {
    /// Its size, as soon as that is known.
    fn size(&self) -> Option<u64> {
        match self {
            Self::Whole { bytes, .. } => Some(*bytes),
            Self::Growing(file) => file.size(),
        }
    }

    async fn read(&self) -> Result<BoxStream<'static, io::Result<Bytes>>, ImageError> {
        Ok(match self {
            Self::Whole { path, .. } => {
                let file = tokio::fs::File::open(path).await;
                let file = file.map_err(ImageError::io("open", path))?;
                ReaderStream::with_capacity(file, CHUNK_BYTES).boxed()
            }
            Self::Growing(file) => file.content().boxed(),
        })
    }
}

impl FileUpload {
    /// Sends the file as the body of a request. The request is cancelled when no data moves any more.
    pub(super) async fn send(
        &self,
        web: &WebClient,
        request: RequestBuilder,
    ) -> Result<Response, ImageError> {
        let gone = Arc::new(AtomicU64::new(0));
        let (seen, file) = (gone.clone(), self.content.clone());
        let (progress, name) = (self.progress.clone(), self.name.clone());
        let content = self.content.read().await?.map(move |part| {
            if let Ok(part) = &part {
                let part = part.len() as u64;
                let done = seen.fetch_add(part, Ordering::Relaxed) + part;
                // Until the size is known, the file's writer reports the progress.
                if let Some(total) = file.size() {
                    progress.bytes(&name, "Pushing", done, total);
                }
            }
            part
        });
        let mut request = request.header(header::CONTENT_TYPE, "application/octet-stream");
        if let FileContent::Whole { bytes, .. } = self.content {
            request = request.header(header::CONTENT_LENGTH, bytes);
        }
        let request = request.body(Body::wrap_stream(content));
        web.send_until(request, stalled(&gone, &self.content)).await
    }
}

/// Ends when nothing has been sent for long, or all has been and there is no answer.
async fn stalled(gone: &AtomicU64, file: &FileContent) {
    let mut before = None;
    loop {
        let now = gone.load(Ordering::Relaxed);
        if Some(now) == file.size() {
            return tokio::time::sleep(ANSWER_TIMEOUT).await;
        }
        if before.replace(now) == Some(now) {
            return;
        }
        tokio::time::sleep(IDLE_TIMEOUT).await;
    }
}
