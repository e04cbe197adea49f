//! Responses that the proxy generates.

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderValue, Method, Response, StatusCode, header};

use crate::context::RequestContext;
use crate::table::Redirect;

/// Marks a response that the swarm's error page may replace.
#[derive(Clone, Copy, Debug)]
pub struct Generated;

/// A response with nothing but its status, as text.
pub fn plain(status: StatusCode) -> Response<Bytes> {
    let text = format!("{}\n", status.canonical_reason().unwrap_or("Error"));
    let mut response = Response::new(Bytes::from(text));
    *response.status_mut() = status;
    response.extensions_mut().insert(Generated);
    let kind = HeaderValue::from_static("text/plain; charset=utf-8");
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    response
}

pub fn redirect_to(method: &Method, to: &str, redirect: Redirect) -> Response<Bytes> {
    let keeps_method = method != Method::GET && method != Method::HEAD;
    let status = match (redirect, keeps_method) {
        (Redirect::Found, false) => StatusCode::FOUND,
        (Redirect::Found, true) => StatusCode::TEMPORARY_REDIRECT,
        (Redirect::Moved, false) => StatusCode::MOVED_PERMANENTLY,
        (Redirect::Moved, true) | (Redirect::Permanent, _) => StatusCode::PERMANENT_REDIRECT,
    };
    // A replacement may have put a part of the path into the host.
    let host = to
        .split_once("://")
        .filter(|(scheme, _)| !scheme.contains(['/', '?']))
        .and_then(|(_, rest)| rest.split(['/', '?', '#']).next())
        .unwrap_or_default();
    let port = host
        .rsplit([']', '@'])
        .next()
        .and_then(|it| it.split_once(':'));
    if host.contains('%') || port.is_some_and(|(_, port)| port.parse::<u16>().is_err()) {
        return plain(StatusCode::BAD_GATEWAY);
    }
    let Ok(to) = HeaderValue::from_bytes(to.as_bytes()) else {
        return plain(StatusCode::BAD_REQUEST);
    };
    let mut response = plain(status);
    response.headers_mut().insert(header::LOCATION, to);
    response
}

/// A response that a label defines.
pub(super) fn fixed(status: StatusCode, location: Option<String>, body: String) -> Response<Bytes> {
    let location = location.map(|it| HeaderValue::from_bytes(it.as_bytes()));
    let Ok(location) = location.transpose() else {
        return plain(StatusCode::BAD_REQUEST);
    };
    let mut response = plain(status).map(|_| Bytes::from(body));
    response.extensions_mut().clear();
    response
        .headers_mut()
        .extend(location.map(|it| (header::LOCATION, it)));
    response
}

pub(super) fn default_port(scheme: &str) -> u16 {
    if scheme == "https" { 443 } else { 80 }
}

/// Whether a request has this scheme, and this port if one is given.
pub(super) fn has_scheme(
    parts: &Parts,
    context: &RequestContext,
    scheme: &str,
    port: Option<u16>,
) -> bool {
    // An earlier middleware may have changed the header.
    let is_forwarded = parts
        .headers
        .get("x-forwarded-proto")
        .is_some_and(|it| it == scheme);
    (context.scheme() == scheme || is_forwarded)
        && port.is_none_or(|it| it == context.named_port().unwrap_or(default_port(scheme)))
}

pub fn to_scheme(
    parts: &Parts,
    context: &RequestContext,
    scheme: &str,
    port: Option<u16>,
    redirect: Redirect,
) -> Response<Bytes> {
    let port = port.filter(|port| *port != default_port(scheme));
    let port = port.map(|port| format!(":{port}")).unwrap_or_default();
    let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
    let to = format!("{scheme}://{}{port}{path}", context.host);
    redirect_to(&parts.method, &to, redirect)
}
