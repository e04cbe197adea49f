//! Protects against cross-site request forgery and DNS rebinding.

use http::{HeaderMap, Method, Uri, header};

/// Why a request is not the page's.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub(crate) enum ForeignRequest {
    /// The `Host` header is missing, or is a foreign name that resolves to this address (DNS rebinding).
    #[error("the dashboard is not served under the host name {0:?}")]
    Host(String),
    /// It was made by another site.
    #[error("cross-site requests are not allowed")]
    Origin,
    /// It was made by another site, or a proxy has changed its `Host` header.
    #[error(
        "cross-site requests are not allowed: the origin does not match the host {0:?}. A reverse proxy must pass \
         the Host header with its port (nginx: proxy_set_header Host $http_host)"
    )]
    Mismatch(String),
}

/// The names by which a page on this machine alone is asked for.
const LOOPBACK: [&str; 3] = ["127.0.0.1", "localhost", "[::1]"];

/// Refuses what does not come from the page. `is_local` is a page that is served on loopback only.
pub(crate) fn check(
    method: &Method,
    uri: &Uri,
    headers: &HeaderMap,
    is_local: bool,
) -> Result<(), ForeignRequest> {
    let text = |name: header::HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    let authority = uri.authority().map(http::uri::Authority::as_str);
    let host = text(header::HOST).or(authority).unwrap_or_default();
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    if host.is_empty() || (is_local && !LOOPBACK.contains(&name)) {
        return Err(ForeignRequest::Host(host.to_owned()));
    }
    let site = headers
        .get("sec-fetch-site")
        .and_then(|value| value.to_str().ok());
    let is_opened = text(header::HeaderName::from_static("sec-fetch-mode")) == Some("navigate");
    if matches!(site, Some("cross-site" | "same-site")) && !is_opened {
        return Err(ForeignRequest::Origin);
    }
    // Browsers name the origin of websockets and of all that changes something.
    let must_be_named = method != Method::GET && method != Method::HEAD
        || headers.contains_key(header::SEC_WEBSOCKET_KEY);
    match text(header::ORIGIN) {
        Some(origin) => {
            let theirs = origin.split_once("://").map(|(_, host)| host);
            (theirs == Some(host))
                .then_some(())
                .ok_or_else(|| ForeignRequest::Mismatch(host.to_owned()))
        }
        None if must_be_named => Err(ForeignRequest::Origin),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(method: Method, headers: &[(&'static str, &str)], is_local: bool) -> bool {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.insert(*name, value.parse().unwrap());
        }
        check(&method, &Uri::from_static("/api/info"), &map, is_local).is_ok()
    }

    #[test]
    fn only_the_page_is_answered() {
        let host = ("host", "127.0.0.1:4000");
        assert!(asked(Method::GET, &[host], true));
        assert!(asked(Method::GET, &[("host", "localhost:4000")], true));
        assert!(!asked(Method::GET, &[], true));
        assert!(!asked(Method::GET, &[("host", "evil.example:4000")], true));
        assert!(asked(Method::GET, &[("host", "swarm.example")], false));
        let own = ("origin", "http://127.0.0.1:4000");
        assert!(asked(Method::POST, &[host, own], true));
        assert!(!asked(Method::POST, &[host], true));
        assert!(!asked(
            Method::POST,
            &[host, ("origin", "http://127.0.0.1:5000")],
            true
        ));
        assert!(!asked(Method::POST, &[host, ("origin", "null")], true));
        assert!(!asked(
            Method::GET,
            &[host, ("sec-websocket-key", "x")],
            true
        ));
        assert!(asked(
            Method::GET,
            &[host, own, ("sec-websocket-key", "x")],
            true
        ));
        assert!(!asked(
            Method::GET,
            &[host, ("sec-fetch-site", "cross-site")],
            true
        ));
        // A link from another site. The browser does not send the session cookie with it.
        let opened = [
            host,
            ("sec-fetch-site", "cross-site"),
            ("sec-fetch-mode", "navigate"),
        ];
        assert!(asked(Method::GET, &opened, true));
    }
}
