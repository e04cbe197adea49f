//! Sends images to a daemon by the distribution API that skep's daemons serve beside the Engine API. Existing blobs are
//! skipped, and interrupted uploads are resumed.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, Method, StatusCode, header};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use serde_json::Value;

use crate::body::{Body, empty, full};
use crate::client::Client;
use crate::connection::Connection;
use crate::error::CliError;

/// How often a blob is sent again when the connection breaks.
const ATTEMPTS: u64 = 5;

/// A response with a buffered body.
#[derive(Debug)]
pub struct WholeAnswer {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl WholeAnswer {
    pub async fn read(answer: http::Response<Incoming>) -> Result<Self, CliError> {
        let (head, body) = answer.into_parts();
        let body = body.collect().await;
        let body = body.map_err(CliError::connection_lost)?;
        Ok(Self {
            status: head.status,
            headers: head.headers,
            body: body.to_bytes(),
        })
    }

    /// A header as text, or empty.
    pub fn header(&self, name: HeaderName) -> &str {
        let value = self.headers.get(name).and_then(|value| value.to_str().ok());
        value.unwrap_or_default()
    }

    /// The response, or an error with the message of the server that refused the request.
    pub fn checked(self) -> Result<Self, CliError> {
        if self.status.is_success() {
            return Ok(self);
        }
        let told: Value = serde_json::from_slice(&self.body).unwrap_or_default();
        let message = told.pointer("/errors/0/message").or(told.get("message"));
        let message = message.and_then(Value::as_str).unwrap_or_default();
        Err(CliError::from_daemon(self.status.as_u16(), message))
    }
}

/// A blob's descriptor in a manifest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blob {
    pub digest: String,
    pub bytes: u64,
}

const CONTENT_DIGEST: HeaderName = HeaderName::from_static("docker-content-digest");

/// One repository of a daemon, to which images are sent over one connection.
#[derive(Debug)]
pub struct ImageSender {
    there: Client,
    to: Connection,
    /// The path prefix before `/v2`, for another node's engine.
    prefix: String,
    /// The repository's path, and its registry.
    name: String,
    domain: String,
}

impl ImageSender {
    pub async fn open(
        there: Client,
        prefix: &str,
        domain: &str,
        name: &str,
    ) -> Result<Self, CliError> {
        Ok(Self {
            to: there.keep_connection().await?,
            there,
            prefix: prefix.to_owned(),
            name: name.to_owned(),
            domain: domain.to_owned(),
        })
    }

    fn path(&self, rest: &str, query: &str) -> String {
        let Self {
            prefix,
            name,
            domain,
            ..
        } = self;
        format!("{prefix}/v2/{name}/{rest}?ns={domain}{query}")
    }

    async fn ask(
        &mut self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Body,
    ) -> Result<WholeAnswer, CliError> {
        WholeAnswer::read(self.to.send(method, path, headers, body).await?).await
    }

    /// Whether the daemon speaks the distribution API: a dockerd does not.
    pub async fn is_understood(&mut self) -> Result<bool, CliError> {
        let path = format!("{}/v2/", self.prefix);
        let answer = self.ask(Method::GET, &path, &[], empty()).await?;
        Ok(answer.status.is_success())
    }

    /// Whether a manifest exists, by tag or digest.
    pub async fn has_manifest(&mut self, tag_or_digest: &str) -> Result<bool, CliError> {
        Ok(self.manifest_digest(tag_or_digest).await?.is_some())
    }

    /// The digest that a tag or digest resolves to. None if it does not exist.
    pub async fn manifest_digest(
        &mut self,
        tag_or_digest: &str,
    ) -> Result<Option<String>, CliError> {
        let path = self.path(&format!("manifests/{tag_or_digest}"), "");
        let answer = self.ask(Method::HEAD, &path, &[], empty()).await?;
        let digest = answer.header(CONTENT_DIGEST).to_owned();
        Ok(answer.status.is_success().then_some(digest))
    }

    /// Stores a manifest whose blobs are uploaded. Returns its digest.
    pub async fn put_manifest(
        &mut self,
        tag_or_digest: &str,
        media_type: &str,
        content: Bytes,
    ) -> Result<String, CliError> {
        let path = self.path(&format!("manifests/{tag_or_digest}"), "");
        let headers = [("content-type", media_type)];
        let put = self.ask(Method::PUT, &path, &headers, full(content));
        let put = put.await?.checked()?;
        let digest = put.header(CONTENT_DIGEST);
        Ok(digest.to_owned())
    }

    /// Removes a tag, or a manifest with its tags. A missing one is not an error.
    pub async fn delete_manifest(&mut self, tag_or_digest: &str) -> Result<(), CliError> {
        self.delete(&format!("manifests/{tag_or_digest}")).await
    }

    /// Removes a blob that no manifest names. A missing one is not an error.
    pub async fn delete_blob(&mut self, digest: &str) -> Result<(), CliError> {
        self.delete(&format!("blobs/{digest}")).await
    }

    async fn delete(&mut self, what: &str) -> Result<(), CliError> {
        let path = self.path(what, "");
        let answer = self.ask(Method::DELETE, &path, &[], empty()).await?;
        match answer.status {
            StatusCode::NOT_FOUND => Ok(()),
            _ => answer.checked().map(drop),
        }
    }

    /// Sends a blob if it is missing; returns whether it was. `read` gives its content from an offset on, perhaps
    /// several times: after a broken connection the rest is sent.
    pub async fn send_blob<F>(
        &mut self,
        blob: &Blob,
        read: impl Fn(u64) -> F,
    ) -> Result<bool, CliError>
    where
        F: Future<Output = Result<Body, CliError>>,
    {
        let mut attempt = 1;
        loop {
            match self.try_blob(blob, &read).await {
                Err(error) if attempt < ATTEMPTS && !is_final(&error) => {
                    tokio::time::sleep(std::time::Duration::from_secs(attempt)).await;
                    attempt += 1;
                    if let Ok(again) = self.there.keep_connection().await {
                        self.to = again;
                    }
                }
                done => return done,
            }
        }
    }

    async fn try_blob<F>(&mut self, blob: &Blob, read: impl Fn(u64) -> F) -> Result<bool, CliError>
    where
        F: Future<Output = Result<Body, CliError>>,
    {
        let Blob { digest, bytes } = blob;
        let path = self.path(&format!("blobs/{digest}"), "");
        let known = self.ask(Method::HEAD, &path, &[], empty()).await?;
        if known.status.is_success() {
            return Ok(false);
        }
        let begin = self.path("blobs/uploads/", &format!("&resume={digest}"));
        let begun = self.ask(Method::POST, &begin, &[], empty());
        let begun = begun.await?.checked()?;
        let at = next_byte(begun.header(header::RANGE)).min(*bytes);
        let location = format!("{}{}", self.prefix, begun.header(header::LOCATION));
        let body = match at == *bytes {
            true => empty(),
            false => read(at).await?,
        };
        let sign = if location.contains('?') { '&' } else { '?' };
        let target = format!("{location}{sign}digest={digest}");
        let range = format!("{at}-{}", bytes.saturating_sub(1).max(at));
        let headers = [
            ("content-range", range.as_str()),
            ("content-type", "application/octet-stream"),
        ];
        let answer = self.ask(Method::PUT, &target, &headers, body).await?;
        if answer.status == StatusCode::RANGE_NOT_SATISFIABLE {
            // The server has a different offset, so the upload starts over.
            self.ask(Method::DELETE, &location, &[], empty()).await?;
            return Err(CliError::new(format!("upload of {digest} has to restart")));
        }
        answer.checked().map(|_| true)
    }
}

/// Whether a retry is pointless. A concurrent upload of the same blob and a busy daemon are transient.
fn is_final(error: &CliError) -> bool {
    let passes = |status: u16| matches!(status, 409 | 429 | 500..);
    error.status.is_some_and(|status| !passes(status))
}

/// The offset at which an upload resumes, from a range such as `0-9`. Zero bytes and one byte look alike: then it
/// starts over.
fn next_byte(range: &str) -> u64 {
    let last = range.split_once('-').map(|(_, last)| last.trim());
    match last.and_then(|last| last.parse::<u64>().ok()) {
        Some(last) if last > 0 => last + 1,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upload_goes_on_behind_what_is_there() {
        for (range, at) in [("0-9", 10), ("0-0", 0), ("", 0), ("0-x", 0)] {
            assert_eq!(next_byte(range), at, "{range}");
        }
    }
}
