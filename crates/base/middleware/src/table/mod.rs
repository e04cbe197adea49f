//! The routing table, as plain data. The daemon builds it from the swarm and sends it as JSON, possibly to a process of
//! another release, so the serialised names must not change.

mod middleware;
mod rule;
mod tls_policy;
mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

pub use middleware::{
    AuthOptions, BreakerOptions, Cors, HeaderChange, Middleware, RateKey, StrictTransport,
};
pub use rule::Rule;
pub use tls_policy::{TlsPolicies, TlsPolicy};

/// Everything that is needed to route a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Table {
    /// By port. What is not here is not listened on.
    pub entries: BTreeMap<u16, Entry>,
    pub routes: Vec<Route>,
    /// Services that speak another protocol than HTTP over TLS.
    pub streams: Vec<Stream>,
    /// By the name that routes have for them.
    pub services: BTreeMap<String, Service>,
    /// Responses to ACME HTTP-01 challenges below `/.well-known/acme-challenge/`, by token (RFC 8555, 8.3).
    pub challenges: BTreeMap<String, String>,
    /// Connections that one client may have; more are closed at once.
    pub connections_of_client: usize,
    pub log: Option<LogFormat>,
    /// The error page for unknown domains and unavailable services.
    pub error_page: Option<String>,
}

impl Default for Table {
    fn default() -> Self {
        Self {
            entries: BTreeMap::new(),
            routes: Vec::new(),
            streams: Vec::new(),
            services: BTreeMap::new(),
            challenges: BTreeMap::new(),
            connections_of_client: 1_000,
            log: None,
            error_page: None,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Entry {
    /// Redirects requests without TLS to this HTTPS port, ahead of all routes.
    pub to_https: Option<ToHttps>,
    /// The names of the routes to which that does not apply.
    pub not_redirected: BTreeSet<String>,
    /// Trusted proxies, whose `X-Forwarded-*` headers and PROXY protocol are accepted.
    pub trusted: Vec<IpNet>,
    /// Connections of `trusted` begin with the PROXY protocol's header.
    pub proxy_protocol: bool,
    /// The client is the peer, even if that is a trusted proxy, as in Traefik.
    pub peer_is_client: bool,
    /// Replaces `trusted` and `proxy_protocol`.
    #[serde(skip_serializing_if = "is_default")]
    pub separate_trust: Option<SeparateTrust>,
    #[serde(skip_serializing_if = "is_default")]
    pub tls: TlsPolicies,
}

/// Traefik has one list of proxies for each way of naming the client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeparateTrust {
    pub forwarded_headers: Vec<IpNet>,
    pub optional_proxy_protocol: Vec<IpNet>,
    pub required_proxy_protocol: Vec<IpNet>,
}

impl Entry {
    pub fn trusts_headers_of(&self, peer: &IpAddr) -> bool {
        contains(
            self.separate_trust
                .as_ref()
                .map_or(&self.trusted, |it| &it.forwarded_headers),
            peer,
        )
    }

    pub fn requires_proxy_header_of(&self, peer: &IpAddr) -> bool {
        match &self.separate_trust {
            Some(trust) => contains(&trust.required_proxy_protocol, peer),
            None => self.proxy_protocol && contains(&self.trusted, peer),
        }
    }

    pub fn accepts_proxy_header_of(&self, peer: &IpAddr) -> bool {
        self.requires_proxy_header_of(peer)
            || self
                .separate_trust
                .as_ref()
                .is_some_and(|it| contains(&it.optional_proxy_protocol, peer))
    }
}

fn contains(ranges: &[IpNet], address: &IpAddr) -> bool {
    ranges.iter().any(|it| it.contains(address))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ToHttps {
    pub port: u16,
    pub redirect: Redirect,
}

/// The kind of a redirect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Redirect {
    /// Temporary: 302, or 307 for methods other than GET.
    Found,
    /// Permanent: 301, or 308 for methods other than GET.
    Moved,
    /// Permanent: 308, whatever the method.
    Permanent,
}

/// Sends the requests that match a rule, at one port, to a target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "wire::WireRoute")]
pub struct Route {
    pub name: String,
    pub port: u16,
    pub has_tls: bool,
    pub rule: Rule,
    /// The matching route with the highest priority wins.
    pub priority: u64,
    #[serde(rename = "steps")]
    pub middlewares: Vec<Middleware>,
    pub target: Target,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    Service(String),
    /// The route is disabled. It still matches, so that no other route exposes what it was meant to protect.
    #[serde(rename = "closed")]
    Disabled,
}

/// A TCP route, selected by SNI.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stream {
    pub name: String,
    pub port: u16,
    /// In lower case. `*.example.com` matches one level below. `None`: any client.
    pub host: Option<String>,
    /// The proxy terminates TLS. Otherwise it is passed through, and the service has its own certificate.
    pub ends_tls: bool,
    /// It has no `host` and passes TLS through. Without this, such a route is for connections without TLS.
    #[serde(default, skip_serializing_if = "is_default")]
    pub passes_any_tls: bool,
    pub target: Target,
}

impl Stream {
    /// Whether it takes its port's connections without TLS, and all others if the port has no route for TLS.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        self.host.is_none() && !self.ends_tls && !self.passes_any_tls
    }
}

/// A backend: its tasks, and how to reach them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Service {
    pub tasks: BTreeSet<SocketAddr>,
    /// The tasks' port is unknown, so requests fail at once.
    pub has_no_port: bool,
    pub scheme: Scheme,
    /// Whether the certificate of tasks that speak TLS has to be trusted by this host.
    pub verifies_certificate: bool,
    /// Tasks get their own address in the `Host` header.
    pub hides_host: bool,
    /// Sticky sessions: clients keep their task by this cookie.
    pub sticky: Option<Sticky>,
    pub check: Option<HealthCheck>,
    /// Requests are answered with 503 and this text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<String>,
    /// The services that the tasks belong to. The proxy only reports them with its counters.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ids: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scheme {
    #[default]
    Http,
    Https,
    /// HTTP/2 without TLS, as gRPC servers speak it.
    H2c,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sticky {
    pub cookie: String,
    #[serde(default)]
    pub is_secure: bool,
    #[serde(default)]
    pub is_http_only: bool,
    /// `Path`, `SameSite` and others, by name.
    #[serde(default)]
    pub attributes: BTreeMap<String, String>,
}

/// An active health check. A task that fails it is skipped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HealthCheck {
    pub path: String,
    pub interval_ms: u64,
    /// For a task that has failed. Without one it is checked each second, because it may only have been starting.
    #[serde(skip_serializing_if = "is_default")]
    pub unhealthy_interval_ms: u64,
    pub timeout_ms: u64,
    /// These default to those of the task.
    pub port: Option<u16>,
    pub scheme: Option<Scheme>,
    pub host: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LogFormat {
    /// As Apache and nginx write it.
    Combined,
    Json,
}

/// A certificate with its key, in PEM. It has no `Debug`, because keys stay out of logs.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    /// `shop.example.com`, `*.example.com`.
    pub names: Vec<String>,
    pub chain: String,
    pub key: String,
    /// Only for a CA that validates a TLS-ALPN-01 challenge (RFC 8737).
    #[serde(default)]
    pub is_challenge: bool,
}

impl std::fmt::Debug for Certificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Certificate")
            .field("names", &self.names)
            .finish_non_exhaustive()
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests;
