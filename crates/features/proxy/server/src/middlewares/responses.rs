//! Responses that the proxy generates, and the response phase of middlewares.

use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, header};

use super::Action;
use crate::context::RequestContext;
use crate::response_body::ResponseBody;
use crate::table::Redirect;

/// Marks a response that the swarm's error page may replace.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Generated;

/// A response with nothing but its status, as text.
pub(crate) fn plain(status: StatusCode) -> Response<ResponseBody> {
    let text = format!("{}\n", status.canonical_reason().unwrap_or("Error"));
    let mut response = Response::new(ResponseBody::whole(text));
    *response.status_mut() = status;
    response.extensions_mut().insert(Generated);
    let kind = HeaderValue::from_static("text/plain; charset=utf-8");
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    response
}

pub(crate) fn redirect_to(method: &Method, to: &str, redirect: Redirect) -> Response<ResponseBody> {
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
    let Ok(to) = HeaderValue::from_str(to) else {
        return plain(StatusCode::BAD_REQUEST);
    };
    let mut response = plain(status);
    response.headers_mut().insert(header::LOCATION, to);
    response
}

/// A response that a label defines.
pub(super) fn fixed(
    status: StatusCode,
    location: Option<String>,
    body: String,
) -> Response<ResponseBody> {
    let Ok(location) = location.map(HeaderValue::try_from).transpose() else {
        return plain(StatusCode::BAD_REQUEST);
    };
    let mut response = plain(status).map(|_| ResponseBody::whole(body));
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

pub(crate) fn to_scheme(
    parts: &Parts,
    context: &RequestContext,
    scheme: &str,
    port: Option<u16>,
    redirect: Redirect,
) -> Response<ResponseBody> {
    let port = port.filter(|port| *port != default_port(scheme));
    let port = port.map(|port| format!(":{port}")).unwrap_or_default();
    let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
    let to = format!("{scheme}://{}{port}{path}", context.host);
    redirect_to(&parts.method, &to, redirect)
}

/// What middlewares need from the request when they handle its response.
#[derive(Debug)]
pub(crate) struct Before {
    takes_gzip: bool,
    origin: Option<HeaderValue>,
}

impl Before {
    pub fn new(headers: &HeaderMap) -> Self {
        let accepted = headers.get_all(header::ACCEPT_ENCODING).iter();
        let accepted = accepted.filter_map(|value| value.to_str().ok());
        let takes_gzip = accepted.flat_map(|value| value.split(',')).any(|coding| {
            let (name, quality) = coding.split_once(';').unwrap_or((coding, ""));
            let quality = quality.trim().strip_prefix("q=").unwrap_or("1");
            name.trim().eq_ignore_ascii_case("gzip") && quality.parse::<f32>() != Ok(0.0)
        });
        let origin = headers.get(header::ORIGIN).cloned();
        Self { takes_gzip, origin }
    }
}

/// Changes a response on its way back, after the service or a later middleware.
pub(crate) fn after(
    action: &Action,
    before: &Before,
    response: Response<ResponseBody>,
    context: &mut RequestContext,
) -> Response<ResponseBody> {
    match action {
        Action::CircuitBreaker(breaker, _) => {
            if let Some(at) = context.admitted_at.pop().flatten() {
                breaker.record(response.status().as_u16(), at, std::time::Instant::now());
            }
            response
        }
        Action::ResponseLimit(bytes)
            if hyper::body::Body::size_hint(response.body()).lower() > *bytes =>
        {
            plain(StatusCode::INTERNAL_SERVER_ERROR)
        }
        Action::ResponseLimit(bytes) => response.map(|it| it.limited(*bytes)),
        Action::Headers(headers) => headers.after(response, context),
        Action::Cors(cors) => cors.after(response, before.origin.as_ref()),
        Action::Compress {
            min_bytes,
            excluded,
        } if before.takes_gzip && should_compress(&response, *min_bytes, excluded) => {
            compress(response)
        }
        _ => response,
    }
}

fn should_compress(response: &Response<ResponseBody>, min_bytes: u64, excluded: &[String]) -> bool {
    let headers = response.headers();
    let kind = headers.get(header::CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let kind = kind.split(';').next().unwrap_or_default().trim();
    let is_short = hyper::body::Body::size_hint(response.body())
        .exact()
        .is_some_and(|length| length < min_bytes);
    let has_content = !matches!(
        response.status(),
        StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED | StatusCode::PARTIAL_CONTENT
    );
    let is_compressed = headers.contains_key(header::CONTENT_ENCODING)
        || ["image/png", "image/jpeg", "image/webp", "image/gif"].contains(&kind)
        || ["video/", "audio/", "application/grpc", "font/woff"]
            .iter()
            .any(|prefix| kind.starts_with(prefix));
    has_content && !is_short && !is_compressed && !excluded.iter().any(|excluded| excluded == kind)
}

fn compress(response: Response<ResponseBody>) -> Response<ResponseBody> {
    let (mut parts, body) = response.into_parts();
    parts.headers.remove(header::CONTENT_LENGTH);
    parts.headers.remove(header::ACCEPT_RANGES);
    let gzip = HeaderValue::from_static("gzip");
    parts.headers.insert(header::CONTENT_ENCODING, gzip);
    let varies = HeaderValue::from_static("Accept-Encoding");
    parts.headers.append(header::VARY, varies);
    Response::from_parts(parts, body.compressed())
}
