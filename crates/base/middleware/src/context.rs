//! [`RequestContext`]: what is known of a request besides its head, and the `X-Forwarded-*` headers.

use std::cell::RefCell;
use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use http::header::Entry;
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, header};

use crate::client_certificate::Chain;
use crate::matcher::RequestInfo;
use crate::permit::Permit;

const FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
const HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const PORT: HeaderName = HeaderName::from_static("x-forwarded-port");
const REAL: HeaderName = HeaderName::from_static("x-real-ip");

#[derive(Debug)]
pub struct RequestContext {
    /// The client's address: the peer's, or the one that a trusted proxy reports.
    pub client: IpAddr,
    pub peer: SocketAddr,
    /// Whether the peer is a trusted proxy.
    pub is_trusted: bool,
    pub port: u16,
    pub has_tls: bool,
    /// Whether the client uses TLS, here or at a trusted proxy.
    pub is_secure: bool,
    /// None if the client was not asked for a certificate.
    pub client_chain: Option<Chain>,
    /// The `Host` that the client sent, unless a middleware has replaced it.
    pub authority: HeaderValue,
    /// The headers as the client sent them, if any rule matches those.
    pub sent_headers: Option<Box<HeaderMap>>,
    /// `Set-Cookie` values of an auth service, for the response.
    pub cookies: Vec<HeaderValue>,
    /// In lower case, without port.
    pub host: String,
    pub user: Option<String>,
    /// As in its [`Entry`](crate::table::Entry).
    pub peer_is_client: bool,
    pub max_body_bytes: u64,
    /// How many tasks may be tried.
    pub attempts: u32,
    /// Released when the response has ended.
    pub permits: Vec<Permit>,
    /// When each circuit breaker on its route has admitted the request. None: it has refused it.
    pub admitted_at: Vec<Option<std::time::Instant>>,
}

impl RequestContext {
    pub fn scheme(&self) -> &'static str {
        if self.is_secure { "https" } else { "http" }
    }

    /// The scheme of the client's connection. Where a load balancer counts as the client, that is its own.
    pub fn client_scheme(&self) -> &'static str {
        match (self.peer_is_client, self.has_tls) {
            (false, _) => self.scheme(),
            (true, true) => "https",
            (true, false) => "http",
        }
    }

    /// The whole address, as a browser shows it.
    pub fn address(&self, parts: &Parts) -> String {
        let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
        format!("{}://{}{path}", self.client_scheme(), self.host_with_port())
    }

    pub fn host_with_port(&self) -> &str {
        self.authority.to_str().unwrap_or_default()
    }

    /// The port that the client has connected to, which may be forwarded to another one here.
    pub fn public_port(&self) -> u16 {
        self.named_port()
            .unwrap_or(if self.is_secure { 443 } else { 80 })
    }

    pub fn named_port(&self) -> Option<u16> {
        self.host_with_port().rsplit_once(':')?.1.parse().ok()
    }

    pub fn info<'a>(&'a self, parts: &'a Parts) -> RequestInfo<'a> {
        RequestInfo {
            host: &self.host,
            path: parts.uri.path(),
            query: parts.uri.query().unwrap_or_default(),
            method: &parts.method,
            headers: &parts.headers,
            sent_headers: self.sent_headers.as_deref().unwrap_or(&parts.headers),
            client: self.client,
        }
    }

    /// The address that many places from the right in `X-Forwarded-For`; 0 means the client.
    pub fn client_at(&self, parts: &Parts, depth: usize) -> Option<IpAddr> {
        match depth {
            0 => Some(self.client),
            depth => addresses(&parts.headers).rev().nth(depth - 1)?,
        }
    }

    /// Sets the forwarding headers, before rules and middlewares, which may read and change them. Only those of a trusted
    /// proxy are kept.
    pub fn set_forwarded(&mut self, headers: &mut HeaderMap) {
        if !self.is_trusted && headers.keys().any(forwarded) {
            let theirs = headers.keys().filter(|name| forwarded(name)).cloned();
            for name in theirs.collect::<Vec<HeaderName>>() {
                headers.remove(name);
            }
        }
        if self.is_trusted
            && let Some(scheme) = headers.get(PROTO)
        {
            self.is_secure = [&b"https"[..], b"wss"]
                .iter()
                .any(|it| it.eq_ignore_ascii_case(scheme.as_bytes()));
        }
        // Otherwise the map would grow twice.
        let _ = headers.try_reserve(6);
        headers
            .entry(PROTO)
            .or_insert(HeaderValue::from_static(self.scheme()));
        headers
            .entry(HOST)
            .or_insert_with(|| self.authority.clone());
        headers
            .entry(PORT)
            .or_insert_with(|| match self.public_port() {
                443 => HeaderValue::from_static("443"),
                port => port.into(),
            });
        let (client, host, scheme) = (self.client, self.host_with_port(), self.scheme());
        let address = address_value(client);
        let (open, close) = if client.is_ipv6() {
            ("\"[", "]\"")
        } else {
            ("", "")
        };
        let parts = [
            "for=",
            open,
            address.to_str().unwrap_or_default(),
            close,
            ";host=\"",
            host,
            "\";proto=",
            scheme,
        ];
        headers.append(header::FORWARDED, value(parts.concat()));
        headers.insert(REAL, address);
    }

    /// Appends the peer to `X-Forwarded-For`.
    pub fn append_peer(&self, headers: &mut HeaderMap) {
        let peer = address_value(self.peer.ip().to_canonical());
        match headers.entry(FOR) {
            Entry::Vacant(entry) => _ = entry.insert(peer),
            Entry::Occupied(mut entry) => {
                let all: Vec<&[u8]> = entry
                    .iter()
                    .chain([&peer])
                    .map(HeaderValue::as_bytes)
                    .collect();
                entry.insert(value(all.join(&b", "[..])));
            }
        }
    }
}

/// Remembers the last one, because a request needs its address several times.
fn address_value(address: IpAddr) -> HeaderValue {
    thread_local! {
        static LAST: RefCell<Option<(IpAddr, HeaderValue)>> = const { RefCell::new(None) };
    }
    LAST.with_borrow_mut(|last| {
        last.take_if(|(known, _)| *known != address);
        last.get_or_insert_with(|| (address, value(address.to_string())))
            .1
            .clone()
    })
}

/// For text whose parts come from valid header values.
fn value(text: impl Into<Bytes>) -> HeaderValue {
    HeaderValue::from_maybe_shared(text.into()).unwrap_or(HeaderValue::from_static(""))
}

/// Whether this is a forwarding header, which only a trusted proxy may set.
pub fn forwarded(name: &HeaderName) -> bool {
    // CGI programs treat `_` and `-` as the same.
    let letters = name.as_str().bytes();
    let plain = letters.map(|byte| if byte == b'_' { b'-' } else { byte });
    plain.clone().take(12).eq(*b"x-forwarded-")
        || plain.eq(REAL.as_str().bytes())
        || *name == header::FORWARDED
}

/// The client as a trusted proxy names it: the last address that is not such a proxy itself.
pub fn client_of(
    headers: &HeaderMap,
    peer: IpAddr,
    is_trusted: impl Fn(&IpAddr) -> bool,
) -> IpAddr {
    let peer = peer.to_canonical();
    if !is_trusted(&peer) {
        return peer;
    }
    let mut last = peer;
    // What precedes an entry that is no address may be the client's own claim.
    for address in addresses(headers).rev().map_while(|it| it) {
        last = address;
        if !is_trusted(&address) {
            break;
        }
    }
    last
}

/// The entries of `X-Forwarded-For`. Some load balancers add the client's port.
pub fn addresses(headers: &HeaderMap) -> impl DoubleEndedIterator<Item = Option<IpAddr>> {
    let entries = headers
        .get_all(FOR)
        .iter()
        .flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    entries.map(|entry| {
        let entry = str::from_utf8(entry).ok()?.trim();
        entry
            .parse()
            .or_else(|_| entry.parse::<SocketAddr>().map(|it| it.ip()))
            .ok()
    })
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
            is_secure: true,
            client_chain: None,
            authority: HeaderValue::from_static("a.example"),
            sent_headers: None,
            cookies: Vec::new(),
            host: "a.example".to_owned(),
            user: None,
            peer_is_client: false,
            max_body_bytes: u64::MAX,
            attempts: 1,
            permits: Vec::new(),
            admitted_at: Vec::new(),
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
        context(false).set_forwarded(&mut sent);
        context(false).append_peer(&mut sent);
        assert_eq!(sent[FOR], "198.51.100.1");
        assert!(!sent.contains_key("x-forwarded-user"));
        let mut sent = headers();
        context(true).set_forwarded(&mut sent);
        context(true).append_peer(&mut sent);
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
