//! Responses, and their bodies: in-memory bytes or a stream.

use std::convert::Infallible;
use std::io;

use bytes::Bytes;
use futures::{Stream, TryStreamExt as _};
use http::{HeaderName, HeaderValue, StatusCode, header};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full, StreamBody};
use hyper::body::Frame;
use serde_json::Value;

use crate::error::RegistryError;

pub type Body = UnsyncBoxBody<Bytes, io::Error>;
pub type Response = http::Response<Body>;

/// Clients recognise a registry by this header.
const API_VERSION: HeaderName = HeaderName::from_static("docker-distribution-api-version");
pub(crate) const CONTENT_DIGEST: HeaderName = HeaderName::from_static("docker-content-digest");

/// An answer that is being put together.
pub(crate) struct Answer(Response);

impl Answer {
    pub fn new(status: StatusCode) -> Self {
        Self::with_body(status, Bytes::new())
    }

    pub fn json(status: StatusCode, value: &Value) -> Self {
        Self::with_body(status, value.to_string().into())
            .header(header::CONTENT_TYPE, "application/json")
    }

    pub fn with_body(status: StatusCode, content: Bytes) -> Self {
        let length = content.len() as u64;
        let body = Full::new(content).map_err(|never: Infallible| match never {});
        Self::of(status, body.boxed_unsync()).length(length)
    }

    /// A body of known length that is still being read.
    pub fn stream(
        status: StatusCode,
        length: u64,
        parts: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    ) -> Self {
        let body = StreamBody::new(parts.map_ok(Frame::data));
        Self::of(status, body.boxed_unsync()).length(length)
    }

    fn of(status: StatusCode, body: Body) -> Self {
        let mut response = http::Response::new(body);
        *response.status_mut() = status;
        Self(response).header(API_VERSION, "registry/2.0")
    }

    fn length(self, bytes: u64) -> Self {
        self.header(header::CONTENT_LENGTH, &bytes.to_string())
    }

    /// Adds a header. An invalid value is skipped: it came from outside.
    pub fn header(mut self, name: HeaderName, value: &str) -> Self {
        if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
            self.0.headers_mut().insert(name, value);
        }
        self
    }

    pub fn finish(self) -> Response {
        self.0
    }
}

impl RegistryError {
    /// The answer to a request that is refused.
    pub fn response(&self) -> Response {
        let mut response = Answer::json(self.status, &self.body()).finish();
        for (name, value) in &self.headers {
            response.headers_mut().insert(name.clone(), value.clone());
        }
        response
    }
}

/// The response to a successful deletion.
#[must_use]
pub fn accepted() -> Response {
    Answer::new(StatusCode::ACCEPTED).finish()
}
