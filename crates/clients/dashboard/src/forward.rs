//! Forwards requests to the engine and returns its responses.

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use futures::TryStreamExt as _;
use http::{HeaderMap, HeaderValue, Request, StatusCode, header};
use hyper_util::rt::TokioIo;
use skep_client::{Client, empty, full, streamed};
use skep_objects::automation::{DEPLOYER_HEADER, WEBHOOK_HEADERS};
use skep_objects::explain;

use crate::responses;

/// The headers that the engine needs. Cookies and origins stay with the dashboard.
const FORWARDED_HEADERS: [&str; 10] = [
    DEPLOYER_HEADER,
    WEBHOOK_HEADERS[0],
    WEBHOOK_HEADERS[1],
    WEBHOOK_HEADERS[2],
    skep_objects::service_image::BUILT_IMAGE.0,
    skep_objects::service_image::RESOLVE_IMAGE_HEADER,
    "content-type",
    "accept",
    "x-registry-auth",
    "x-registry-config",
];

/// The headers that describe a build's session. One of them is repeated for each method that the client serves.
const BUILD_SESSION_PREFIX: &str = "x-docker-expose-session-";

/// The most that is read of an error response.
const MAX_REFUSAL_BYTES: usize = 64 << 10;

const MAX_HIJACK_BODY_BYTES: usize = 64 << 10;
/// Content types that a browser never renders or executes.
const DATA_TYPES: [&str; 4] = [
    "application/json",
    "application/x-ndjson",
    "application/x-tar",
    "application/octet-stream",
];

/// Forwards the request to `path` of the engine. `path` includes the query.
pub(crate) async fn forward(client: &Client, path: &str, request: Request<Body>) -> Response {
    let method = request.method().clone();
    let given = request.headers().clone();
    let headers: Vec<(&str, &str)> = FORWARDED_HEADERS
        .into_iter()
        .filter_map(|name| Some((name, given.get(name)?.to_str().ok()?)))
        .collect();
    let body = match has_body(&given) {
        true => {
            let body = request.into_body().into_data_stream();
            streamed(body.map_err(std::io::Error::other))
        }
        // An empty stream of unknown length still counts as a body, and some requests must have none.
        false => empty(),
    };
    let answer = match client.forward(method, path, &headers, body).await {
        Ok(answer) => answer,
        Err(error) => return responses::failure(&error),
    };
    let (mut head, body) = answer.into_parts();
    if head.status.is_client_error() || head.status.is_server_error() {
        return refused(head.status, Body::new(body)).await;
    }
    let kind = head.headers.get(header::CONTENT_TYPE).cloned();
    let is_data = kind.as_ref().is_some_and(|kind| {
        let kind = kind.to_str().unwrap_or_default();
        DATA_TYPES.contains(&kind.split(';').next().unwrap_or_default().trim())
    });
    head.headers = [
        "x-docker-container-path-stat",
        "api-version",
        "content-length",
    ]
    .into_iter()
    .filter_map(|name| {
        let value = head.headers.get(name)?.clone();
        Some((header::HeaderName::from_static(name), value))
    })
    .collect();
    let kind = kind.filter(|_| is_data);
    let kind = kind.unwrap_or(HeaderValue::from_static("text/plain; charset=utf-8"));
    head.headers.insert(header::CONTENT_TYPE, kind);
    responses::guard_data(&mut head.headers);
    Response::from_parts(head, Body::new(body))
}

/// Forwards a POST whose connection becomes a stream, as for `exec` or a build. The stream is closed when `revoked` completes.
pub(crate) async fn hijack(
    client: &Client,
    path: &str,
    protocol: &'static str,
    mut request: Request<Body>,
    revoked: impl Future<Output = ()> + Send + 'static,
) -> Response {
    let upgrade = hyper::upgrade::on(&mut request);
    let given = request.headers().clone();
    let Ok(body) = axum::body::to_bytes(request.into_body(), MAX_HIJACK_BODY_BYTES).await else {
        return responses::data(responses::refusal(
            StatusCode::BAD_REQUEST,
            "the request's body cannot be read",
        ));
    };
    let headers = upgrade_headers(&given);
    let engine = match client.upgrade(path, protocol, &headers, full(body)).await {
        Ok(engine) => engine,
        Err(error) => return responses::failure(&error),
    };
    skep_async::spawn(async move {
        let Ok(user) = upgrade.await.map(TokioIo::new) else {
            return;
        };
        tokio::select! {
            () = skep_client::relay(user, engine) => {}
            () = revoked => {}
        }
    });
    (
        StatusCode::SWITCHING_PROTOCOLS,
        [(header::CONNECTION, "Upgrade"), (header::UPGRADE, protocol)],
    )
        .into_response()
}

fn upgrade_headers(given: &HeaderMap) -> Vec<(&str, &str)> {
    given
        .iter()
        .filter(|(name, _)| name.as_str().starts_with(BUILD_SESSION_PREFIX))
        .filter_map(|(name, value)| Some((name.as_str(), value.to_str().ok()?)))
        .chain([("content-type", "application/json")])
        .collect()
}

/// An error response of the engine, reworded for users.
async fn refused(status: StatusCode, body: Body) -> Response {
    let text = axum::body::to_bytes(body, MAX_REFUSAL_BYTES).await;
    let text = text.unwrap_or_default();
    let json: Option<serde_json::Value> = serde_json::from_slice(&text).ok();
    let json = json.as_ref().and_then(|json| json["message"].as_str());
    let message = json.map_or_else(|| String::from_utf8_lossy(&text), Into::into);
    // This comes from a registry. The page would take a 401 for the end of its own session.
    let status = match status {
        StatusCode::UNAUTHORIZED => StatusCode::FORBIDDEN,
        status => status,
    };
    responses::data(responses::refusal(status, &explain::refusal(&message)))
}

fn has_body(headers: &HeaderMap) -> bool {
    let length = headers.get(header::CONTENT_LENGTH);
    headers.contains_key(header::TRANSFER_ENCODING) || length.is_some_and(|length| length != "0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upgrade_keeps_all_methods_of_a_build_session_and_no_credentials() {
        let method = "x-docker-expose-session-grpc-method";
        let mut given = HeaderMap::new();
        for (name, value) in [(method, "a"), ("authorization", "Bearer x"), (method, "b")] {
            given.append(name, HeaderValue::from_static(value));
        }
        let json = ("content-type", "application/json");
        assert_eq!(
            upgrade_headers(&given),
            [(method, "a"), (method, "b"), json]
        );
    }

    #[test]
    fn a_request_without_a_body_stays_one() {
        let with = |name: header::HeaderName, value: &'static str| {
            HeaderMap::from_iter([(name, HeaderValue::from_static(value))])
        };
        assert!(!has_body(&HeaderMap::new()));
        assert!(!has_body(&with(header::CONTENT_LENGTH, "0")));
        assert!(has_body(&with(header::CONTENT_LENGTH, "2")));
        assert!(has_body(&with(header::TRANSFER_ENCODING, "chunked")));
    }
}
