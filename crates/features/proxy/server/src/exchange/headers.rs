//! Headers as middlewares and services get them: without those of the client's connection, and with one `Cookie`.

use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Version, header};
use skep_middleware::context::forwarded;

static HOP_HEADERS: [HeaderName; 5] = [
    header::CONNECTION,
    HeaderName::from_static("keep-alive"),
    HeaderName::from_static("proxy-connection"),
    header::TRANSFER_ENCODING,
    header::UPGRADE,
];

/// Runs before rules and middlewares, so that `Connection` cannot name a header that one of them sets. A request for an
/// upgrade stays one: rules look for WebSockets by these headers.
pub(super) fn normalize(parts: &mut Parts) {
    let upgrade = upgrade(parts);
    drop_hop_headers(&mut parts.headers);
    if let Some(protocol) = upgrade {
        let connection = HeaderValue::from_static("Upgrade");
        parts.headers.insert(header::CONNECTION, connection);
        parts.headers.insert(header::UPGRADE, protocol);
    }
    join_cookies(&mut parts.headers);
}

/// A copy of the client's headers, in the form that they have in HTTP/1.1.
pub(super) fn as_sent(parts: &Parts, host: &HeaderValue) -> Box<HeaderMap> {
    let mut headers = Box::new(parts.headers.clone());
    headers.insert(header::HOST, host.clone());
    if parts.version == Version::HTTP_2 {
        join_cookies(&mut headers);
    }
    // Caddy's HTTP server adds or consumes these before any matcher runs.
    if parts.version == Version::HTTP_2 {
        headers.remove(header::EXPECT);
    } else if headers
        .get(header::PRAGMA)
        .is_some_and(|it| it == "no-cache")
    {
        headers
            .entry(header::CACHE_CONTROL)
            .or_insert(HeaderValue::from_static("no-cache"));
    }
    headers
}

/// The protocol that the client wants to upgrade to, if that is allowed.
pub(super) fn upgrade(parts: &Parts) -> Option<HeaderValue> {
    let upgrade = parts.headers.get(header::UPGRADE).cloned();
    // A task that upgraded to HTTP/2 here would get requests that bypass all routes.
    let is_http2 = |protocol: &HeaderValue| {
        let protocol = protocol.as_bytes().to_ascii_lowercase();
        protocol.windows(2).any(|letters| letters == b"h2")
    };
    upgrade.filter(|it| parts.version == Version::HTTP_11 && !is_http2(it))
}

/// Whether a response is of a type that may never end.
pub(super) fn is_stream(headers: &HeaderMap) -> bool {
    const TYPES: [&str; 4] = [
        "text/event-stream",
        "application/grpc",
        "application/x-ndjson",
        "multipart/x-mixed-replace",
    ];
    let kind = headers.get(header::CONTENT_TYPE).map(HeaderValue::as_bytes);
    kind.is_some_and(|kind| TYPES.iter().any(|it| kind.starts_with(it.as_bytes())))
}

/// Removes hop-by-hop headers (RFC 9110, 7.6.1).
pub(super) fn drop_hop_headers(headers: &mut HeaderMap) {
    // Most messages have one at most, and a pass over all names costs less than a lookup of each.
    let is_hop = |name: &&HeaderName| **name == header::TE || HOP_HEADERS.contains(name);
    match headers.keys().filter(is_hop).count() {
        0 => return,
        1 if headers
            .get_all(header::CONNECTION)
            .iter()
            .eq(["keep-alive"]) =>
        {
            return drop(headers.remove(header::CONNECTION));
        }
        _ => {}
    }
    let named = headers.get_all(header::CONNECTION).iter();
    let named: Vec<HeaderName> = named
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .filter_map(|name| name.trim().parse().ok())
        // A client cannot remove a load balancer's forwarding headers.
        .filter(|name| !forwarded(name))
        .collect();
    for name in named.iter().chain(&HOP_HEADERS) {
        headers.remove(name);
    }
    // gRPC uses it to announce that it reads trailers.
    if headers
        .get(header::TE)
        .is_some_and(|value| value != "trailers")
    {
        headers.remove(header::TE);
    }
}

/// HTTP/2 clients send each cookie as a field of its own; HTTP/1.1 allows one line (RFC 9113, 8.2.3).
fn join_cookies(headers: &mut HeaderMap) {
    let cookies = headers.get_all(header::COOKIE);
    if cookies.iter().nth(1).is_none() {
        return;
    }
    let cookies: Vec<&[u8]> = cookies.iter().map(HeaderValue::as_bytes).collect();
    // Valid values stay valid when they are joined.
    if let Ok(joined) = HeaderValue::from_bytes(&cookies.join(&b"; "[..])) {
        headers.insert(header::COOKIE, joined);
    }
}
