//! Validates the head of a request.

use http::request::Parts;
use http::{HeaderValue, Method, header};
use skep_middleware::context::{RequestContext, client_of};
use skep_middleware::request_path;

use super::{From, headers};
use crate::framing::has_unknown_coding;
use crate::shared::Serving;

/// Builds the request's context, and normalises its path and headers. `None`: the request is ambiguous.
pub(super) fn context(serving: &Serving, from: &From, parts: &mut Parts) -> Option<RequestContext> {
    let mut hosts = parts.headers.get_all(header::HOST).iter();
    let named = hosts.next().cloned();
    let has_two = hosts.next().is_some();
    let address = parts.uri.authority();
    let address = address.map(|it| HeaderValue::from_bytes(it.as_str().as_bytes()));
    let address = address.transpose().ok()?;
    // If the URI has a host too, it must match the `Host` header.
    let differs = address
        .as_ref()
        .zip(named.as_ref())
        .is_some_and(|(one, other)| !one.as_bytes().eq_ignore_ascii_case(other.as_bytes()));
    let has_two_lengths = parts.headers.contains_key(header::TRANSFER_ENCODING)
        && parts.headers.contains_key(header::CONTENT_LENGTH);
    if has_two || differs || has_two_lengths || has_unknown_coding(&parts.headers) {
        return None;
    }
    // Health checks of load balancers use HTTP/1.0, which needs no `Host`.
    let unnamed = || {
        (parts.version == http::Version::HTTP_10).then(|| HeaderValue::from_static("skep.invalid"))
    };
    let host = address
        .or(named)
        .or_else(unnamed)
        .filter(|it| !it.as_bytes().contains(&b'@'))?;
    let name = http::uri::Authority::try_from(host.as_bytes()).ok()?;
    let name = name.host().trim_end_matches('.').to_ascii_lowercase();
    if parts.method != Method::OPTIONS || parts.uri.path() != "*" {
        let path = request_path::normalize(parts.uri.path())?;
        if path != parts.uri.path() {
            parts.uri = request_path::with_path(&parts.uri, &path)?;
        }
    }
    let sent_headers = serving
        .reads_sent_headers
        .then(|| headers::as_sent(parts, &host));
    headers::normalize(parts);
    parts.headers.insert(header::HOST, host.clone());
    let peer = from.peer.ip().to_canonical();
    let is_proxy = |address: &std::net::IpAddr| serving.trusts(from.port, address);
    let peer_is_client = serving.entry(from.port).is_some_and(|it| it.peer_is_client);
    let mut context = RequestContext {
        client: if peer_is_client {
            peer
        } else {
            client_of(&parts.headers, peer, is_proxy)
        },
        peer: from.peer,
        is_trusted: is_proxy(&peer),
        port: from.port,
        has_tls: from.has_tls,
        is_secure: from.has_tls || from.has_offloaded_tls,
        peer_is_client,
        client_chain: from.client_chain.clone(),
        authority: host,
        sent_headers,
        cookies: Vec::new(),
        host: name,
        user: None,
        max_body_bytes: u64::MAX,
        attempts: 1,
        permits: Vec::new(),
        admitted_at: Vec::new(),
    };
    context.set_forwarded(&mut parts.headers);
    Some(context)
}
