//! Middlewares, compiled from the table's [`Middleware`].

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

use http::request::Parts;
use http::{HeaderName, HeaderValue, Response, StatusCode, header};
use ipnet::IpNet;

use crate::context::RequestContext;
use crate::pattern::{Pattern, PatternError};
use crate::permit::Permit;
use crate::response_body::ResponseBody;
use crate::table::{Middleware, Redirect};

use cors::CorsRules;
pub(crate) use forward_auth::ForwardAuth;
use headers::Headers;
use passwords::Passwords;
use rate_limit::RateLimiter;
pub(crate) use responses::{Before, after, plain, redirect_to};

#[derive(Debug)]
pub(crate) enum Action {
    RedirectScheme {
        scheme: String,
        port: Option<u16>,
        redirect: Redirect,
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
    RateLimit(RateLimiter),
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
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum MiddlewareError {
    #[error(transparent)]
    Pattern(#[from] PatternError),
    #[error("invalid header {0:?}")]
    Header(String),
    #[error("invalid address {0:?}")]
    Address(String),
}

impl Action {
    pub fn new(middleware: &Middleware) -> Result<Self, MiddlewareError> {
        Ok(match middleware {
            Middleware::RedirectScheme {
                scheme,
                port,
                redirect,
            } => Self::RedirectScheme {
                scheme: scheme.clone(),
                port: *port,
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
            } => Self::RateLimit(RateLimiter::new(*average, *period_ms, *burst)),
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
            Middleware::StripPrefix(_)
            | Middleware::StripPattern(_)
            | Middleware::AddPrefix(_)
            | Middleware::ReplacePath(_)
            | Middleware::ReplacePathPattern { .. } => Self::Path(paths::Change::new(middleware)?),
        })
    }

    /// Changes a request, or responds instead of the service. The caller handles forward auth ([`Action::forward_auth`]).
    pub async fn before(
        &self,
        parts: &mut Parts,
        context: &mut RequestContext,
    ) -> Option<Response<ResponseBody>> {
        match self {
            Self::RedirectScheme {
                scheme,
                port,
                redirect,
            } => responses::to_scheme(parts, context, scheme, *port, *redirect),
            Self::RedirectRegex {
                pattern,
                replacement,
                redirect,
            } => {
                let changed = pattern.replace(&context.address(parts), replacement)?;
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
            Self::RateLimit(limiter) => {
                let wait = limiter.take(context.client)?;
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
            Self::ForwardAuth(_) | Self::Compress { .. } | Self::ErrorPages { .. } => None,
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

/// CGI programs cannot tell `X_User` from `X-User`, so a client must not send either for a trusted header.
fn with_dashes(name: &HeaderName) -> String {
    name.as_str().replace('_', "-")
}

fn header_name(name: &str) -> Result<HeaderName, MiddlewareError> {
    HeaderName::from_bytes(name.as_bytes()).map_err(|_| MiddlewareError::Header(name.to_owned()))
}
