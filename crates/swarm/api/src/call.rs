//! A request as the routes see it, and functions that create responses.

use std::convert::Infallible;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt};
use http::{HeaderMap, Method, Request, StatusCode, header};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, Limited, StreamBody};
use hyper::body::Frame;
use serde::Serialize;
use serde::de::DeserializeOwned;
use skep_image::RegistryAuth;
use skep_objects::api::decode;
use skep_objects::api::list::ToJson;
use tokio::io::AsyncRead;

use crate::error::{ApiError, Result};
use crate::query::Query;
use crate::upload::Upload;
use crate::version::ApiVersion;

/// The body of an answer: in-memory bytes or a stream.
pub type Body = UnsyncBoxBody<Bytes, std::io::Error>;
pub type Response = http::Response<Body>;

/// The largest JSON body that is read. Docker reads on until memory runs out: this limit is for clients that send an
/// archive to the wrong route, and far above anything that is meant to be JSON.
const MAX_JSON_BYTES: usize = 64 << 20;

/// A request within a route. `A` has the parts of the daemon that the route may use.
#[derive(Debug)]
pub struct Call<A> {
    pub api: Arc<A>,
    /// The client's version of the API.
    pub version: ApiVersion,
    pub query: Query,
    pub request: Request<Upload>,
}

/// An extension of requests from the daemon's sockets. Only a request whose handler sets it is in the audit log.
#[derive(Debug, Clone, Default)]
pub struct AuditText(pub Arc<OnceLock<String>>);

impl<A> Call<A> {
    /// The same request with other parts of the daemon.
    pub fn with<B>(self, api: Arc<B>) -> Call<B> {
        Call {
            api,
            version: self.version,
            query: self.query,
            request: self.request,
        }
    }

    /// Describes the request for the audit log, in the past tense. Leave out commands and values, which may be secret.
    pub fn audit(&self, what: String) {
        if let Some(AuditText(text)) = self.request.extensions().get() {
            text.get_or_init(|| what);
        }
    }

    /// Credentials from `X-Registry-Auth`. An invalid header counts as none, as in Docker.
    pub fn registry_auth(&self) -> RegistryAuth {
        RegistryAuth::decode(self.header("x-registry-auth")).unwrap_or_default()
    }

    pub fn method(&self) -> Method {
        self.request.method().clone()
    }

    pub fn headers(&self) -> &HeaderMap {
        self.request.headers()
    }

    /// A header as text, or empty.
    pub fn header(&self, name: &str) -> &str {
        self.headers()
            .get(name)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
    }

    /// The whole body, when it is no larger than JSON may be.
    pub async fn bytes(&mut self) -> Result<Bytes> {
        let body = Limited::new(self.request.body_mut(), MAX_JSON_BYTES);
        match body.collect().await {
            Ok(body) => Ok(body.to_bytes()),
            Err(err) => Err(ApiError::invalid(format!("read request body: {err}"))),
        }
    }

    /// The body as JSON, with Go's rules.
    pub async fn json<T: DeserializeOwned>(&mut self) -> Result<T> {
        let body = self.bytes().await?;
        self.check_content_type(&body)?;
        Ok(decode::from_json(&body)?)
    }

    /// The body as JSON, or the zero value when none was sent.
    pub async fn json_or_default<T: DeserializeOwned + Default>(&mut self) -> Result<T> {
        let body = self.bytes().await?;
        if body.iter().all(u8::is_ascii_whitespace) {
            return Ok(T::default());
        }
        self.check_content_type(&body)?;
        Ok(decode::from_json(&body)?)
    }

    /// A body must be declared as JSON. An empty body needs no content type.
    pub fn check_content_type(&self, body: &[u8]) -> Result<()> {
        let given = self.header("content-type");
        let kind = given.split(';').next().unwrap_or_default().trim();
        if kind.eq_ignore_ascii_case("application/json") || (given.is_empty() && body.is_empty()) {
            return Ok(());
        }
        Err(ApiError::invalid(format!(
            "unsupported Content-Type header ({given}): must be 'application/json'"
        )))
    }

    /// The body as a stream of bytes.
    pub fn into_reader(self) -> Box<dyn AsyncRead + Send + Unpin> {
        let body = self
            .request
            .into_body()
            .into_data_stream()
            .map_err(std::io::Error::other);
        Box::new(tokio_util::io::StreamReader::new(body))
    }
}

pub fn empty(status: StatusCode) -> Response {
    let mut response = http::Response::new(body_of(Bytes::new()));
    *response.status_mut() = status;
    response
}

/// A plain text answer.
pub fn text(text: &'static str) -> Response {
    http::Response::new(body_of(Bytes::from_static(text.as_bytes())))
}

/// A JSON answer, ended by a line feed as Go's encoder does.
pub fn json<T: Serialize>(status: StatusCode, value: &T) -> Result<Response> {
    encoded(status, serde_json::to_vec(value))
}

fn encoded(status: StatusCode, text: serde_json::Result<Vec<u8>>) -> Result<Response> {
    let mut text = text.map_err(|err| ApiError::internal(format!("encode the response: {err}")))?;
    text.push(b'\n');
    let mut response = http::Response::new(body_of(text.into()));
    *response.status_mut() = status;
    let kind = header::HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    Ok(response)
}

/// A JSON answer with status 200.
pub fn ok<T: Serialize>(value: &T) -> Result<Response> {
    json(StatusCode::OK, value)
}

/// A list that may be long, with status 200.
pub fn list<T: ToJson>(rows: impl IntoIterator<Item = T>) -> Result<Response> {
    encoded(StatusCode::OK, T::to_json(&mut rows.into_iter()))
}

/// An answer whose body is still being made.
pub fn stream<S, E>(kind: &'static str, body: S) -> Response
where
    S: Stream<Item = Result<Bytes, E>> + Send + 'static,
    E: Into<Box<dyn std::error::Error + Send + Sync>> + 'static,
{
    let frames = body.map(|chunk| chunk.map(Frame::data).map_err(std::io::Error::other));
    let mut response = http::Response::new(BodyExt::boxed_unsync(StreamBody::new(frames)));
    let kind = header::HeaderValue::from_static(kind);
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    response
}

/// An answer that is copied from a reader.
pub fn reader(kind: &'static str, reader: impl AsyncRead + Send + 'static) -> Response {
    stream(
        kind,
        tokio_util::io::ReaderStream::with_capacity(reader, 64 * 1024),
    )
}

/// An answer of JSON values, one a line, each sent as soon as it is there.
pub fn json_lines<T: Serialize + Send + 'static>(
    values: impl Stream<Item = T> + Send + 'static,
) -> Response {
    let lines = values.map(|value| {
        let mut line = serde_json::to_vec(&value).unwrap_or_default();
        line.extend_from_slice(b"\r\n");
        Ok::<_, Infallible>(Bytes::from(line))
    });
    stream("application/json", lines)
}

/// The JSON of a refusal.
pub fn refusal(error: &ApiError) -> Response {
    if error.status == StatusCode::NOT_MODIFIED {
        return empty(error.status);
    }
    #[derive(Serialize)]
    struct Refusal<'a> {
        message: &'a str,
    }
    json(
        error.status,
        &Refusal {
            message: &error.message,
        },
    )
    .unwrap_or_else(|_| empty(StatusCode::INTERNAL_SERVER_ERROR))
}

/// Bytes as the body of an answer.
pub fn body_of(bytes: Bytes) -> Body {
    BodyExt::boxed_unsync(Full::new(bytes).map_err(|never: Infallible| match never {}))
}
