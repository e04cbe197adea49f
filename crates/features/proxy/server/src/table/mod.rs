//! What the front door serves, as plain data: a daemon makes it of its swarm, and sends it as JSON.

mod rule;
mod step;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

pub use rule::Rule;
pub use step::{Cors, HeaderChange, Step, StrictTransport};

/// Everything that a request is held against.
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
    /// What a certificate authority expects below `/.well-known/acme-challenge/`, by token (RFC 8555, 8.3).
    pub challenges: BTreeMap<String, String>,
    /// Connections that one client may have; more are closed at once.
    pub connections_of_client: usize,
    pub log: Option<LogFormat>,
    /// A page for names that nobody serves, and for services that are down.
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
    /// Requests without TLS are led to this port with it, ahead of all routes.
    pub to_https: Option<ToHttps>,
    /// Whose `X-Forwarded-…` headers and PROXY protocol count.
    pub trusted: Vec<IpNet>,
    /// Connections of `trusted` begin with the PROXY protocol's header.
    pub proxy_protocol: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ToHttps {
    pub port: u16,
    pub redirect: Redirect,
}

/// How a client is led to another address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Redirect {
    /// For this time: 302, or 307 for methods other than GET.
    Found,
    /// For good: 301, or 308 for methods other than GET.
    Moved,
    /// For good: 308, whatever the method.
    Permanent,
}

/// The requests that fit a rule, at one port, and who answers them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    pub name: String,
    pub port: u16,
    pub has_tls: bool,
    pub rule: Rule,
    /// The highest one that fits is taken.
    pub priority: u64,
    #[serde(default)]
    pub steps: Vec<Step>,
    pub target: Target,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    Service(String),
    /// The route stays closed, so that no other one opens what was meant to be guarded.
    Closed,
}

/// Connections that are passed on as they are, told apart by the name that clients say in TLS.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stream {
    pub name: String,
    pub port: u16,
    /// In lower case. `*.example.com` is each name one level below. None: whoever connects, with TLS or without.
    pub host: Option<String>,
    /// The service gets what is inside. Otherwise it has a certificate of its own.
    pub ends_tls: bool,
    pub target: Target,
}

/// Whoever answers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Service {
    pub tasks: BTreeSet<SocketAddr>,
    /// Nobody knows at which port its tasks answer: requests are refused at once.
    pub has_no_port: bool,
    pub scheme: Scheme,
    /// Whether the certificate of tasks that speak TLS has to be trusted by this host.
    pub verifies_certificate: bool,
    /// Tasks see their own address as the name that was asked for.
    pub hides_host: bool,
    /// Clients keep their task by this cookie.
    pub sticky: Option<Sticky>,
    pub check: Option<Check>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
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
}

/// A request that each task is asked now and then; one that fails it is left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    pub path: String,
    pub interval_ms: u64,
    pub timeout_ms: u64,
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
    /// Shown to an authority only, which looks whether the name is ours (RFC 8737).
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
