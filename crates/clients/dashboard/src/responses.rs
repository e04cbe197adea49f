//! Request bodies, the dashboard's own responses, and the security headers of every response.

use axum::Json;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::{HeaderMap, HeaderName, HeaderValue, Request, StatusCode, header};
use serde::de::DeserializeOwned;
use serde_json::json;
use skep_client::CliError;
use skep_objects::explain;

/// What the page may load and do: its own files, and this server. User input is never executed.
const PAGE_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; \
    connect-src 'self'; manifest-src 'self'; base-uri 'none'; form-action 'self'; \
    frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

/// Engine responses are data, even where they are a container's files.
const DATA_POLICY: &str = "default-src 'none'; sandbox; frame-ancestors 'none'";

/// The largest body that is read whole: stack files.
const MAX_BODY_BYTES: usize = 16 << 20;

/// An error response: its status and message.
#[derive(Debug)]
pub(crate) struct Refusal {
    status: StatusCode,
    message: String,
}

impl Refusal {
    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { status, message }
    }

    pub(crate) fn of_engine(error: &CliError) -> Self {
        let status = error.status.and_then(|it| StatusCode::from_u16(it).ok());
        let status = status.unwrap_or(StatusCode::BAD_GATEWAY);
        Self::new(status, explain::refusal(&error.message))
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        refusal(self.status, &self.message)
    }
}

pub(crate) fn refusal(status: StatusCode, message: &str) -> Response {
    (status, Json(json!({ "message": message }))).into_response()
}

/// The response for a failed engine request.
pub(crate) fn failure(error: &CliError) -> Response {
    Refusal::of_engine(error).into_response()
}

/// Headers for the page's own files.
pub(crate) fn guard_page(headers: &mut HeaderMap) {
    guard(headers, PAGE_POLICY);
}

/// Headers for all that comes from the engine.
pub(crate) fn guard_data(headers: &mut HeaderMap) {
    guard(headers, DATA_POLICY);
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
}

fn guard(headers: &mut HeaderMap, policy: &'static str) {
    let fixed = [
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::X_FRAME_OPTIONS, "DENY"),
        (header::REFERRER_POLICY, "no-referrer"),
        (
            HeaderName::from_static("cross-origin-opener-policy"),
            "same-origin",
        ),
        (
            HeaderName::from_static("cross-origin-resource-policy"),
            "same-origin",
        ),
    ];
    for (name, value) in fixed {
        headers.insert(name, HeaderValue::from_static(value));
    }
}

/// Adds the headers for data to a response.
pub(crate) fn data(mut response: Response) -> Response {
    guard_data(response.headers_mut());
    response
}

/// The body of a request, as JSON.
pub(crate) async fn body<T: DeserializeOwned>(request: Request<Body>) -> Result<T, Refusal> {
    let bad = |why: String| Refusal::new(StatusCode::BAD_REQUEST, why);
    let bytes = axum::body::to_bytes(request.into_body(), MAX_BODY_BYTES).await;
    let bytes = bytes.map_err(|error| bad(error.to_string()))?;
    serde_json::from_slice(&bytes).map_err(|error| bad(error.to_string()))
}
