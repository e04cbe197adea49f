//! Middlewares, compiled from the table's [`Step`].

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

use crate::context::Visit;
use crate::pattern::{Pattern, PatternError};
use crate::permit::Place;
use crate::response_body::Answer;
use crate::table::{Redirect, Step};

use cors::CorsRules;
pub(crate) use forward_auth::Ask;
use headers::Headers;
use passwords::Passwords;
use rate_limit::Rates;
pub(crate) use responses::{Before, after, plain, redirect_to};

#[derive(Debug)]
pub(crate) enum Action {
    ToScheme {
        scheme: String,
        port: Option<u16>,
        redirect: Redirect,
    },
    ToAddress {
        pattern: Pattern,
        replacement: String,
        redirect: Redirect,
    },
    Password(Arc<Passwords>),
    Headers(Headers),
    Cors(Box<CorsRules>),
    AskAbout(Box<Ask>),
    Path(paths::Change),
    Compress {
        min_bytes: u64,
        excluded: Vec<String>,
    },
    AllowFrom {
        ranges: Vec<IpNet>,
        depth: usize,
    },
    RateLimit(Rates),
    AtOnce {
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
pub(crate) enum StepError {
    #[error(transparent)]
    Pattern(#[from] PatternError),
    #[error("invalid header {0:?}")]
    Header(String),
    #[error("invalid address {0:?}")]
    Address(String),
}

impl Action {
    pub fn new(step: &Step) -> Result<Self, StepError> {
        Ok(match step {
            Step::ToScheme {
                scheme,
                port,
                redirect,
            } => Self::ToScheme {
                scheme: scheme.clone(),
                port: *port,
                redirect: *redirect,
            },
            Step::ToAddress {
                pattern,
                replacement,
                redirect,
            } => Self::ToAddress {
                pattern: Pattern::new(pattern)?,
                replacement: replacement.clone(),
                redirect: *redirect,
            },
            Step::Password {
                users,
                realm,
                is_removed,
                user_header,
            } => {
                let user_header = user_header.as_deref().map(header_name).transpose()?;
                Self::Password(Arc::new(Passwords::new(
                    users,
                    realm,
                    *is_removed,
                    user_header,
                )))
            }
            Step::Headers {
                request,
                answer,
                strict_transport,
            } => Self::Headers(Headers::new(request, answer, strict_transport.clone())?),
            Step::Cors(cors) => Self::Cors(Box::new(CorsRules::new(cors)?)),
            Step::AskAbout { .. } => Self::AskAbout(Box::new(Ask::new(step)?)),
            Step::Compress {
                min_bytes,
                excluded,
            } => Self::Compress {
                min_bytes: *min_bytes,
                excluded: excluded.clone(),
            },
            Step::AllowFrom { ranges, depth } => Self::AllowFrom {
                ranges: ranges.clone(),
                depth: *depth,
            },
            Step::RateLimit {
                average,
                period_ms,
                burst,
            } => Self::RateLimit(Rates::new(*average, *period_ms, *burst)),
            Step::AtOnce(limit) => Self::AtOnce {
                limit: *limit,
                now: Arc::default(),
            },
            Step::BodyLimit(bytes) => Self::BodyLimit(*bytes),
            Step::ErrorPages {
                codes,
                service,
                query,
            } => Self::ErrorPages {
                codes: codes.clone(),
                service: service.clone(),
                query: query.clone(),
            },
            Step::Retry(attempts) => Self::Retry(*attempts),
            Step::StripPrefix(_)
            | Step::StripPattern(_)
            | Step::AddPrefix(_)
            | Step::ReplacePath(_)
            | Step::ReplacePathPattern { .. } => Self::Path(paths::Change::new(step)?),
        })
    }

    /// Changes a request, or responds instead of the service. The caller handles forward auth ([`Action::asks`]).
    pub async fn before(&self, parts: &mut Parts, visit: &mut Visit) -> Option<Response<Answer>> {
        match self {
            Self::ToScheme {
                scheme,
                port,
                redirect,
            } => responses::to_scheme(parts, visit, scheme, *port, *redirect),
            Self::ToAddress {
                pattern,
                replacement,
                redirect,
            } => {
                let changed = pattern.replace(&visit.address(parts), replacement)?;
                Some(redirect_to(&parts.method, &changed, *redirect))
            }
            Self::Password(passwords) => Passwords::check(passwords, parts, visit).await,
            Self::Headers(headers) => {
                headers.before(parts, visit);
                None
            }
            Self::Cors(cors) => cors.before(parts),
            Self::Path(change) => (!change.apply(parts)).then(|| plain(StatusCode::BAD_REQUEST)),
            Self::AllowFrom { ranges, depth } => {
                let client = visit.client_at(parts, *depth);
                let is_allowed =
                    client.is_some_and(|client| ranges.iter().any(|range| range.contains(&client)));
                (!is_allowed).then(|| plain(StatusCode::FORBIDDEN))
            }
            Self::RateLimit(rates) => {
                let wait = rates.take(visit.client)?;
                let mut answer = plain(StatusCode::TOO_MANY_REQUESTS);
                let seconds = HeaderValue::from(wait.as_secs() + 1);
                answer.headers_mut().insert(header::RETRY_AFTER, seconds);
                Some(answer)
            }
            Self::AtOnce { limit, now } => match Place::take(now, *limit) {
                Some(place) => {
                    visit.places.push(place);
                    None
                }
                None => Some(plain(StatusCode::TOO_MANY_REQUESTS)),
            },
            Self::BodyLimit(bytes) => {
                visit.max_body_bytes = visit.max_body_bytes.min(*bytes);
                let length = parts.headers.get(header::CONTENT_LENGTH);
                let length = length.and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
                (length > Some(*bytes)).then(|| plain(StatusCode::PAYLOAD_TOO_LARGE))
            }
            Self::Retry(attempts) => {
                visit.attempts = (*attempts).max(1);
                None
            }
            Self::AskAbout(_) | Self::Compress { .. } | Self::ErrorPages { .. } => None,
        }
    }
}

impl Action {
    /// The forward auth that has to allow a request.
    pub fn asks(&self) -> Option<&Ask> {
        match self {
            Self::AskAbout(ask) => Some(ask),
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

/// Programs behind CGI cannot tell `X_User` from `X-User`, so a client must not send either for a trusted header.
fn with_dashes(name: &HeaderName) -> String {
    name.as_str().replace('_', "-")
}

fn header_name(name: &str) -> Result<HeaderName, StepError> {
    HeaderName::from_bytes(name.as_bytes()).map_err(|_| StepError::Header(name.to_owned()))
}
