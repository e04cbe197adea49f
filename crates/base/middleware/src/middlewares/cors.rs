//! The CORS middleware (Fetch standard, CORS protocol).

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode, header};

use super::{MiddlewareError, plain};
use crate::pattern::Pattern;
use crate::table::Cors;

#[derive(Debug)]
pub struct CorsRules {
    origins: Vec<String>,
    patterns: Vec<Pattern>,
    /// The same for every origin.
    always: Vec<(HeaderName, HeaderValue)>,
    /// For preflight requests.
    preflight: Vec<(HeaderName, HeaderValue)>,
}

/// Marks the answer to a preflight request.
#[derive(Clone, Copy)]
struct Preflight;

impl CorsRules {
    pub fn new(cors: &Cors) -> Result<Self, MiddlewareError> {
        let patterns = cors.origin_patterns.iter().map(|it| Pattern::new(it));
        let mut always = Vec::new();
        let mut preflight = Vec::new();
        let put = |list: &mut Vec<_>, name: HeaderName, value: String| {
            if !value.is_empty() {
                let value = HeaderValue::from_bytes(value.as_bytes())
                    .map_err(|_| MiddlewareError::Header(value))?;
                list.push((name, value));
            }
            Ok::<(), MiddlewareError>(())
        };
        let exposed = cors.exposed.join(",");
        put(&mut always, header::ACCESS_CONTROL_EXPOSE_HEADERS, exposed)?;
        if cors.with_credentials {
            let name = header::ACCESS_CONTROL_ALLOW_CREDENTIALS;
            put(&mut always, name, "true".to_owned())?;
        }
        let (methods, headers) = (cors.methods.join(","), cors.headers.join(","));
        put(
            &mut preflight,
            header::ACCESS_CONTROL_ALLOW_METHODS,
            methods,
        )?;
        put(
            &mut preflight,
            header::ACCESS_CONTROL_ALLOW_HEADERS,
            headers,
        )?;
        let age = cors.max_age_seconds.unwrap_or(0).to_string();
        put(&mut preflight, header::ACCESS_CONTROL_MAX_AGE, age)?;
        Ok(Self {
            origins: cors.origins.clone(),
            patterns: patterns.collect::<Result<_, _>>()?,
            always,
            preflight,
        })
    }

    /// Answers a preflight request.
    pub fn before(&self, parts: &Parts) -> Option<Response<Bytes>> {
        let is_preflight = parts.method == Method::OPTIONS
            && parts
                .headers
                .contains_key(header::ACCESS_CONTROL_REQUEST_METHOD)
            && parts.headers.contains_key(header::ORIGIN);
        if !is_preflight {
            return None;
        }
        let mut response = plain(StatusCode::OK);
        response.extensions_mut().insert(Preflight);
        *response.body_mut() = Bytes::new();
        response
            .headers_mut()
            .extend(self.preflight.iter().cloned());
        Some(response)
    }

    pub fn after<B>(&self, mut response: Response<B>, origin: Option<&HeaderValue>) -> Response<B> {
        let is_preflight = response.extensions().get::<Preflight>().is_some();
        let headers: &mut HeaderMap = response.headers_mut();
        if let Some(allowed) = origin.and_then(|origin| self.allowed(origin)) {
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, allowed);
        }
        for (name, value) in self
            .always
            .iter()
            .filter(|(name, _)| !is_preflight || name != header::ACCESS_CONTROL_EXPOSE_HEADERS)
        {
            headers.insert(name, value.clone());
        }
        headers.append(header::VARY, HeaderValue::from_static("Origin"));
        response
    }

    fn allowed(&self, origin: &HeaderValue) -> Option<HeaderValue> {
        if self.origins.iter().any(|allowed| allowed == "*") {
            return Some(HeaderValue::from_static("*"));
        }
        let text = origin.to_str().ok()?;
        let is_named = self.origins.iter().any(|allowed| allowed == text);
        let is_allowed = is_named || self.patterns.iter().any(|pattern| pattern.matches(text));
        is_allowed.then(|| origin.clone())
    }
}
