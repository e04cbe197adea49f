//! [`Middleware`]: the configuration of what a route does to a request and its response.

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::{Redirect, Rule, is_default};

/// Patterns are regular expressions as Go has them; replacements name their groups: `$1`, `${name}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Middleware {
    #[serde(rename = "to_scheme")]
    RedirectScheme {
        scheme: String,
        port: Option<u16>,
        redirect: Redirect,
        /// A request with the scheme passes, whatever its port.
        #[serde(default, skip_serializing_if = "is_default")]
        accepts_any_port: bool,
    },
    /// Replaces in the whole URL, and redirects if that changes it.
    #[serde(rename = "to_address")]
    RedirectRegex {
        pattern: String,
        replacement: String,
        redirect: Redirect,
    },
    #[serde(rename = "password")]
    BasicAuth {
        /// `name:hash`, as htpasswd writes them.
        users: Vec<String>,
        realm: String,
        /// The service does not see the password.
        is_removed: bool,
        /// The service sees the user's name in this header.
        user_header: Option<String>,
    },
    Headers {
        request: Vec<HeaderChange>,
        #[serde(rename = "answer")]
        response: Vec<HeaderChange>,
        strict_transport: Option<StrictTransport>,
    },
    /// Cross-origin resource sharing.
    Cors(Cors),
    /// Sends a subrequest to an auth service, which allows or denies each request.
    #[serde(rename = "ask_about")]
    ForwardAuth {
        address: String,
        /// Headers of its response that the request gets.
        copied: Vec<String>,
        copied_pattern: Option<String>,
        /// Headers of the request that it sees; all if none is named.
        shown: Vec<String>,
        trusts_forwarded: bool,
        #[serde(default, skip_serializing_if = "is_default")]
        options: Box<AuthOptions>,
    },
    StripPrefix(Vec<String>),
    StripPattern(Vec<String>),
    AddPrefix(String),
    ReplacePath(String),
    ReplacePathPattern {
        pattern: String,
        replacement: String,
    },
    Compress {
        min_bytes: u64,
        excluded: Vec<String>,
    },
    #[serde(rename = "allow_from")]
    IpAllowList {
        ranges: Vec<IpNet>,
        /// The client is the address this far from the right in `X-Forwarded-For`; 0 is the client's own address.
        depth: usize,
    },
    RateLimit {
        average: u64,
        period_ms: u64,
        burst: u64,
        #[serde(default, skip_serializing_if = "is_default")]
        key: RateKey,
    },
    #[serde(rename = "at_once")]
    InFlightLimit(usize),
    BodyLimit(u64),
    /// Responses with these status codes are replaced by a service's page at this path.
    ErrorPages {
        codes: Vec<(u16, u16)>,
        service: String,
        /// `/{status}.html`
        query: String,
    },
    /// Tasks to try in all. Idempotent requests are retried even without it.
    Retry(u32),
    /// Requires a TLS client certificate that one of these CAs, in PEM, has issued.
    ClientCertificate(String),
    /// Responds instead of the service. The texts are [templates](crate::Template).
    Respond {
        status: u16,
        location: Option<String>,
        body: String,
    },
    /// Applies a middleware to the requests that match. Not for forward auth, error pages or client certificates.
    When(Rule, Box<Middleware>),
    CircuitBreaker(BreakerOptions),
    /// A larger response is replaced by a 500, or aborted if its length is not known beforehand.
    ResponseLimit(u64),
}

impl Middleware {
    /// Redirects requests without TLS to port 443.
    #[must_use]
    pub fn to_https(redirect: Redirect) -> Self {
        Self::RedirectScheme {
            scheme: "https".to_owned(),
            port: None,
            redirect,
            accepts_any_port: true,
        }
    }

    /// A response without a body.
    #[must_use]
    pub fn status(status: u16) -> Self {
        Self::Respond {
            status,
            location: None,
            body: String::new(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BreakerOptions {
    /// In Traefik's syntax: `NetworkErrorRatio() > 0.5`.
    pub expression: String,
    pub check_ms: u64,
    pub fallback_ms: u64,
    pub recovery_ms: u64,
    /// For the requests that it refuses.
    pub status: u16,
}

/// The less common options of forward auth.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AuthOptions {
    /// The auth service in the table, if its name there is not the host and port of the address.
    pub backend: Option<String>,
    pub skips_verification: bool,
    pub keeps_method: bool,
    /// A relative `Location` is not resolved against the address.
    pub keeps_location: bool,
    /// The auth service gets the request's body, which may have this size.
    pub max_body_bytes: Option<u64>,
    pub max_response_bytes: Option<u64>,
    /// Cookies of its response that the client gets.
    pub cookies: Vec<String>,
    /// The header of its response with the user, for the access log.
    pub user_header: Option<String>,
}

/// Which requests share a rate limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RateKey {
    #[default]
    Client,
    /// The address this far from the right in `X-Forwarded-For`.
    Depth(usize),
    /// The last address in `X-Forwarded-For` outside these ranges.
    Except(Vec<IpNet>),
    Header(String),
    Host,
}

/// An empty value removes the header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeaderChange {
    pub name: String,
    pub value: String,
}

/// Cross-origin resource sharing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Cors {
    /// `https://a.example`, or `*`.
    pub origins: Vec<String>,
    pub origin_patterns: Vec<String>,
    pub methods: Vec<String>,
    pub headers: Vec<String>,
    pub exposed: Vec<String>,
    pub with_credentials: bool,
    pub max_age_seconds: Option<u64>,
}

/// `Strict-Transport-Security` (RFC 6797).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StrictTransport {
    pub seconds: u64,
    pub with_subdomains: bool,
    pub is_preloaded: bool,
    /// Also without TLS.
    pub is_forced: bool,
}
