//! [`RequestContext`]: what is known of a request besides its head, and the `X-Forwarded-*` headers.

use std::net::{IpAddr, SocketAddr};

use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, header};

use crate::permit::Permit;

const FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
const HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const PORT: HeaderName = HeaderName::from_static("x-forwarded-port");
const REAL: HeaderName = HeaderName::from_static("x-real-ip");

#[derive(Debug)]
pub(crate) struct RequestContext {
    /// The client's address: the peer's, or the one that a trusted proxy reports.
    pub client: IpAddr,
    pub peer: SocketAddr,
    /// Whether the peer is a trusted proxy.
    pub is_trusted: bool,
    pub port: u16,
    pub has_tls: bool,
    /// In lower case, without port.
    pub host: String,
    pub user: Option<String>,
    /// The `Host` that the service gets, if a middleware overrides it.
    pub sent_host: Option<HeaderValue>,
    pub max_body_bytes: u64,
    /// How many tasks may be tried.
    pub attempts: u32,
    /// Released when the response has ended.
    pub permits: Vec<Permit>,
}

impl RequestContext {
    pub fn scheme(&self) -> &'static str {
        if self.has_tls { "https" } else { "http" }
    }

    /// The whole address, as a browser shows it.
    pub fn address(&self, parts: &Parts) -> String {
        let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
        format!("{}://{}{path}", self.scheme(), self.host_with_port())
    }

    pub fn host_with_port(&self) -> String {
        match (self.has_tls, self.port) {
            (true, 443) | (false, 80) => self.host.clone(),
            (_, port) => format!("{}:{port}", self.host),
        }
    }

    /// The address that many places from the right in `X-Forwarded-For`; 0 means the client.
    pub fn client_at(&self, parts: &Parts, depth: usize) -> Option<IpAddr> {
        match depth {
            0 => Some(self.client),
            depth => addresses(&parts.headers).rev().nth(depth - 1),
        }
    }

    /// Removes the forwarding headers of an untrusted peer, before middlewares set the same headers.
    pub fn drop_untrusted_headers(&self, headers: &mut HeaderMap) {
        if self.is_trusted || !headers.keys().any(forwarded) {
            return;
        }
        let theirs = headers.keys().filter(|name| forwarded(name)).cloned();
        for name in theirs.collect::<Vec<HeaderName>>() {
            headers.remove(name);
        }
    }

    /// Sets the forwarding headers for the service.
    pub fn forward(&self, headers: &mut HeaderMap) {
        // Otherwise the map would grow twice.
        let _ = headers.try_reserve(6);
        let mut clients = String::new();
        if self.is_trusted {
            for before in addresses(headers) {
                clients.push_str(&format!("{before}, "));
            }
        }
        clients.push_str(&self.peer.ip().to_canonical().to_string());
        let host = self.host_with_port();
        let port = self.port.to_string();
        let client = self.client.to_string();
        for (name, value, is_kept) in [
            (FOR, clients.as_str(), false),
            (PROTO, self.scheme(), self.is_trusted),
            (HOST, &host, self.is_trusted),
            (PORT, &port, self.is_trusted),
            (REAL, &client, false),
        ] {
            if is_kept && headers.contains_key(&name) {
                continue;
            }
            if let Ok(value) = HeaderValue::from_str(value) {
                headers.insert(name, value);
            }
        }
        let quoted = match self.client {
            IpAddr::V4(client) => client.to_string(),
            IpAddr::V6(client) => format!("\"[{client}]\""),
        };
        let node = format!("for={quoted};host=\"{host}\";proto={}", self.scheme());
        if let Ok(value) = HeaderValue::from_str(&node) {
            headers.append(header::FORWARDED, value);
        }
    }
}

/// Whether this is a forwarding header, which only a trusted proxy may set.
pub(crate) fn forwarded(name: &HeaderName) -> bool {
    // CGI programs treat `_` and `-` as the same.
    let letters = name.as_str().bytes();
    let plain = letters.map(|byte| if byte == b'_' { b'-' } else { byte });
    plain.clone().take(12).eq(*b"x-forwarded-")
        || plain.eq(REAL.as_str().bytes())
        || *name == header::FORWARDED
}

/// The client as a trusted proxy names it: the last address that is not such a proxy itself.
pub(crate) fn client_of(
    headers: &HeaderMap,
    peer: IpAddr,
    is_trusted: impl Fn(&IpAddr) -> bool,
) -> IpAddr {
    let peer = peer.to_canonical();
    if !is_trusted(&peer) {
        return peer;
    }
    let mut last = peer;
    for address in addresses(headers).rev() {
        last = address;
        if !is_trusted(&address) {
            break;
        }
    }
    last
}

fn addresses(headers: &HeaderMap) -> impl DoubleEndedIterator<Item = IpAddr> {
    let values = headers.get_all(FOR).iter();
    let values = values.filter_map(|value| value.to_str().ok());
    let addresses: Vec<IpAddr> = values
        .flat_map(|value| value.split(','))
        .filter_map(|address| address.trim().parse().ok())
        .collect();
    addresses.into_iter()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn context(is_trusted: bool) -> RequestContext {
        RequestContext {
            client: "192.0.2.7".parse().unwrap(),
            peer: "198.51.100.1:4000".parse().unwrap(),
            is_trusted,
            port: 443,
            has_tls: true,
            host: "a.example".to_owned(),
            user: None,
            sent_host: None,
            max_body_bytes: u64::MAX,
            attempts: 1,
            permits: Vec::new(),
        }
    }

    fn headers() -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert(FOR, "203.0.113.9, 192.0.2.7".parse().unwrap());
        headers.insert("x-forwarded-user", "admin".parse().unwrap());
        headers
    }

    #[test]
    fn only_a_trusted_proxy_sets_forwarding_headers() {
        let mut sent = headers();
        context(false).drop_untrusted_headers(&mut sent);
        context(false).forward(&mut sent);
        assert_eq!(sent[FOR], "198.51.100.1");
        assert!(!sent.contains_key("x-forwarded-user"));
        let mut sent = headers();
        context(true).drop_untrusted_headers(&mut sent);
        context(true).forward(&mut sent);
        assert_eq!(sent[FOR], "203.0.113.9, 192.0.2.7, 198.51.100.1");
        assert_eq!(sent["x-forwarded-user"], "admin");
        assert_eq!(sent[PROTO], "https");
        let said = "for=192.0.2.7;host=\"a.example\";proto=https";
        assert_eq!(sent[header::FORWARDED], said);
    }

    #[test]
    fn the_client_is_the_last_address_that_is_no_proxy() {
        let proxies: Vec<IpAddr> = ["198.51.100.1", "192.0.2.7"]
            .map(|it| it.parse().unwrap())
            .into();
        let client = |peer: &str| {
            let peer = peer.parse().unwrap();
            client_of(&headers(), peer, |it| proxies.contains(it)).to_string()
        };
        assert_eq!(client("198.51.100.1"), "203.0.113.9");
        assert_eq!(client("203.0.113.80"), "203.0.113.80");
        assert_eq!(client("::ffff:198.51.100.1"), "203.0.113.9");
    }
}
