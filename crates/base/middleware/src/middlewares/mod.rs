//! Middlewares, compiled from the table's [`Middleware`].

mod circuit_breaker;
mod cors;
mod forward_auth;
mod hashes;
mod headers;
mod passwords;
mod paths;
mod rate_limit;
mod responses;

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Instant;

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderName, HeaderValue, Response, StatusCode, header};
use ipnet::IpNet;

use crate::client_certificate::ClientCa;
use crate::context::RequestContext;
use crate::matcher::{Matcher, RequestInfo};
use crate::pattern::{Pattern, PatternError};
use crate::permit::Permit;
use crate::table::{Middleware, RateKey, Redirect};
use crate::template::Template;
use circuit_breaker::CircuitBreaker;
use cors::CorsRules;
pub use forward_auth::ForwardAuth;
use headers::Headers;
use passwords::Passwords;
use rate_limit::RateLimiter;
pub use responses::{Generated, plain, to_scheme};
use responses::{default_port, redirect_to};

#[derive(Debug)]
pub enum Action {
    RedirectScheme {
        scheme: String,
        port: Option<u16>,
        redirect: Redirect,
        accepts_any_port: bool,
    },
    RedirectRegex {
        pattern: Pattern,
        replacement: String,
        redirect: Redirect,
    },
    BasicAuth(Arc<Passwords>),
    Headers(Headers),
    Cors(Box<CorsRules>),
    ForwardAuth(Box<ForwardAuth>),
    Path(paths::Change),
    Compress {
        min_bytes: u64,
        excluded: Vec<String>,
    },
    IpAllowList {
        ranges: Vec<IpNet>,
        depth: usize,
    },
    RateLimit(RateLimiter, RateKey),
    InFlightLimit {
        limit: usize,
        now: Arc<AtomicUsize>,
    },
    BodyLimit(u64),
    ErrorPages {
        codes: Vec<(u16, u16)>,
        service: String,
        query: String,
    },
    Retry(u32),
    ClientCertificate(ClientCa),
    Respond(StatusCode, Option<Template>, Template),
    When(Matcher, Box<Action>),
    CircuitBreaker(Box<CircuitBreaker>, StatusCode),
    ResponseLimit(u64),
}

#[derive(Debug, thiserror::Error)]
pub enum MiddlewareError {
    #[error(transparent)]
    Pattern(#[from] PatternError),
    #[error("invalid header {0:?}")]
    Header(String),
    #[error("invalid address {0:?}")]
    Address(String),
    #[error("it has no valid CA certificate in PEM")]
    ClientCa,
    #[error("{0}")]
    Placeholder(String),
    #[error("invalid status code {0}")]
    Status(u16),
    #[error("the expression is invalid or not supported")]
    Expression,
}

impl Action {
    pub fn new(middleware: &Middleware) -> Result<Self, MiddlewareError> {
        Ok(match middleware {
            Middleware::RedirectScheme {
                scheme,
                port,
                redirect,
                accepts_any_port,
            } => Self::RedirectScheme {
                scheme: scheme.clone(),
                port: *port,
                accepts_any_port: *accepts_any_port,
                redirect: *redirect,
            },
            Middleware::RedirectRegex {
                pattern,
                replacement,
                redirect,
            } => Self::RedirectRegex {
                pattern: Pattern::new(pattern)?,
                replacement: replacement.clone(),
                redirect: *redirect,
            },
            Middleware::BasicAuth {
                users,
                realm,
                is_removed,
                user_header,
            } => {
                let user_header = user_header.as_deref().map(header_name).transpose()?;
                Self::BasicAuth(Arc::new(Passwords::new(
                    users,
                    realm,
                    *is_removed,
                    user_header,
                )))
            }
            Middleware::Headers {
                request,
                response,
                strict_transport,
            } => Self::Headers(Headers::new(request, response, strict_transport.clone())?),
            Middleware::Cors(cors) => Self::Cors(Box::new(CorsRules::new(cors)?)),
            Middleware::ForwardAuth { .. } => {
                Self::ForwardAuth(Box::new(ForwardAuth::new(middleware)?))
            }
            Middleware::Compress {
                min_bytes,
                excluded,
            } => Self::Compress {
                min_bytes: *min_bytes,
                excluded: excluded.clone(),
            },
            Middleware::IpAllowList { ranges, depth } => Self::IpAllowList {
                ranges: ranges.clone(),
                depth: *depth,
            },
            Middleware::RateLimit {
                average,
                period_ms,
                burst,
                key,
            } => Self::RateLimit(RateLimiter::new(*average, *period_ms, *burst), key.clone()),
            Middleware::InFlightLimit(limit) => Self::InFlightLimit {
                limit: *limit,
                now: Arc::default(),
            },
            Middleware::BodyLimit(bytes) => Self::BodyLimit(*bytes),
            Middleware::ErrorPages {
                codes,
                service,
                query,
            } => Self::ErrorPages {
                codes: codes.clone(),
                service: service.clone(),
                query: query.clone(),
            },
            Middleware::Retry(attempts) => Self::Retry(*attempts),
            other => Self::of_rules_and_paths(other)?,
        })
    }

    fn of_rules_and_paths(middleware: &Middleware) -> Result<Self, MiddlewareError> {
        let template = |text: &String| Template::new(text).map_err(MiddlewareError::Placeholder);
        Ok(match middleware {
            Middleware::ClientCertificate(pem) => {
                Self::ClientCertificate(ClientCa::new(pem).ok_or(MiddlewareError::ClientCa)?)
            }
            Middleware::Respond {
                status,
                location,
                body,
            } => Self::Respond(
                status_code(*status)?,
                location.as_ref().map(template).transpose()?,
                template(body)?,
            ),
            Middleware::When(rule, then) => {
                Self::When(Matcher::new(rule)?, Box::new(Self::new(then)?))
            }
            Middleware::CircuitBreaker(options) => Self::CircuitBreaker(
                Box::new(CircuitBreaker::new(options).ok_or(MiddlewareError::Expression)?),
                status_code(options.status)?,
            ),
            Middleware::ResponseLimit(bytes) => Self::ResponseLimit(*bytes),
            other => Self::Path(paths::Change::new(other)?),
        })
    }

    /// What applies to a request, once conditions are evaluated.
    pub fn for_request(&self, request: &RequestInfo<'_>) -> Option<&Self> {
        match self {
            Self::When(matcher, then) => then
                .for_request(request)
                .filter(|_| matcher.matches(request)),
            _ => Some(self),
        }
    }

    /// Whether its condition depends on how the path is read, as `/admin/*` does for `/admin%2Fusers`.
    pub fn is_ambiguous_for(&self, request: &RequestInfo<'_>) -> bool {
        let applies = |path: &str| {
            self.for_request(&RequestInfo { path, ..*request })
                .is_some()
        };
        matches!(self, Self::When(..))
            && crate::request_path::other_readings(request.path)
                .any(|it| applies(&it) != applies(request.path))
    }

    /// Changes a request, or responds instead of the service. The caller handles forward auth ([`Action::forward_auth`]).
    pub async fn before(
        &self,
        parts: &mut Parts,
        context: &mut RequestContext,
    ) -> Option<Response<Bytes>> {
        match self {
            Self::RedirectScheme {
                scheme,
                port,
                redirect,
                accepts_any_port,
            } => {
                let port_to_have =
                    (!accepts_any_port).then(|| port.unwrap_or(default_port(scheme)));
                (!responses::has_scheme(parts, context, scheme, port_to_have))
                    .then(|| to_scheme(parts, context, scheme, *port, *redirect))
            }
            Self::ClientCertificate(ca) => ca
                .check(context.client_chain.as_ref(), &mut parts.headers)
                .err()
                .map(plain),
            Self::Respond(status, location, body) => {
                let render = |it: &Template| it.render(parts, context);
                Some(responses::fixed(
                    *status,
                    location.as_ref().map(render),
                    render(body),
                ))
            }
            Self::RedirectRegex {
                pattern,
                replacement,
                redirect,
            } => {
                let address = context.address(parts);
                let changed = pattern
                    .replace(&address, replacement)
                    .filter(|it| *it != address)?;
                Some(redirect_to(&parts.method, &changed, *redirect))
            }
            Self::BasicAuth(passwords) => Passwords::check(passwords, parts, context).await,
            Self::Headers(headers) => {
                headers.before(parts, context);
                None
            }
            Self::Cors(cors) => cors.before(parts),
            Self::Path(change) => (!change.apply(parts)).then(|| plain(StatusCode::BAD_REQUEST)),
            Self::IpAllowList { ranges, depth } => {
                let client = context.client_at(parts, *depth);
                let is_allowed =
                    client.is_some_and(|client| ranges.iter().any(|range| range.contains(&client)));
                (!is_allowed).then(|| plain(StatusCode::FORBIDDEN))
            }
            _ => self.check_limit(parts, context),
        }
    }

    fn check_limit(&self, parts: &Parts, context: &mut RequestContext) -> Option<Response<Bytes>> {
        match self {
            Self::CircuitBreaker(breaker, status) => {
                let admitted_at = Some(Instant::now()).filter(|now| breaker.admits(*now));
                context.admitted_at.push(admitted_at);
                admitted_at.is_none().then(|| plain(*status))
            }
            Self::RateLimit(limiter, key) => {
                let wait = limiter.take(key, parts, context)?;
                let mut response = plain(StatusCode::TOO_MANY_REQUESTS);
                let seconds = HeaderValue::from(wait.as_secs() + 1);
                response.headers_mut().insert(header::RETRY_AFTER, seconds);
                Some(response)
            }
            Self::InFlightLimit { limit, now } => match Permit::take(now, *limit) {
                Some(permit) => {
                    context.permits.push(permit);
                    None
                }
                None => Some(plain(StatusCode::TOO_MANY_REQUESTS)),
            },
            Self::BodyLimit(bytes) => {
                context.max_body_bytes = context.max_body_bytes.min(*bytes);
                let length = parts.headers.get(header::CONTENT_LENGTH);
                let length = length.and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
                (length > Some(*bytes)).then(|| plain(StatusCode::PAYLOAD_TOO_LARGE))
            }
            Self::Retry(attempts) => {
                context.attempts = (*attempts).max(1);
                None
            }
            _ => None,
        }
    }
}

impl Action {
    /// The forward auth that has to allow a request.
    pub fn forward_auth(&self) -> Option<&ForwardAuth> {
        match self {
            Self::ForwardAuth(auth) => Some(auth),
            _ => None,
        }
    }

    /// The service and the path of what is shown in the place of a response with this status.
    pub fn error_page(&self, status: StatusCode) -> Option<(&str, String)> {
        let Self::ErrorPages {
            codes,
            service,
            query,
        } = self
        else {
            return None;
        };
        let is_meant = |(from, to): &(u16, u16)| (*from..=*to).contains(&status.as_u16());
        let path = || query.replace("{status}", status.as_str());
        codes
            .iter()
            .any(is_meant)
            .then(|| (service.as_str(), path()))
    }
}

/// Compiles a middleware as the nodes will.
///
/// # Errors
/// A message for the user who wrote its label.
pub fn check_middleware(middleware: &Middleware) -> Result<(), String> {
    Action::new(middleware)
        .map(drop)
        .map_err(|error| error.to_string())
}

/// CGI programs cannot tell `X_User` from `X-User`, so a client must not send either for a trusted header.
fn with_dashes(name: &HeaderName) -> String {
    name.as_str().replace('_', "-")
}

fn header_name(name: &str) -> Result<HeaderName, MiddlewareError> {
    HeaderName::from_bytes(name.as_bytes()).map_err(|_| MiddlewareError::Header(name.to_owned()))
}

fn status_code(status: u16) -> Result<StatusCode, MiddlewareError> {
    let valid = StatusCode::from_u16(status)
        .ok()
        .filter(|it| !it.is_informational());
    valid.ok_or(MiddlewareError::Status(status))
}
