//! The CORS middleware (Fetch standard, CORS protocol).

use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode, header};

use super::{StepError, plain};
use crate::pattern::Pattern;
use crate::response_body::Answer;
use crate::table::Cors;

#[derive(Debug)]
pub(crate) struct CorsRules {
    origins: Vec<String>,
    patterns: Vec<Pattern>,
    /// The same for every origin that is allowed.
    always: Vec<(HeaderName, HeaderValue)>,
    /// For preflight requests.
    ahead: Vec<(HeaderName, HeaderValue)>,
}

impl CorsRules {
    pub fn new(cors: &Cors) -> Result<Self, StepError> {
        let patterns = cors.origin_patterns.iter().map(|it| Pattern::new(it));
        let mut always = Vec::new();
        let mut ahead = Vec::new();
        let put = |list: &mut Vec<_>, name: HeaderName, value: String| {
            if !value.is_empty() {
                let value = HeaderValue::from_str(&value).map_err(|_| StepError::Header(value))?;
                list.push((name, value));
            }
            Ok::<(), StepError>(())
        };
        let exposed = cors.exposed.join(",");
        put(&mut always, header::ACCESS_CONTROL_EXPOSE_HEADERS, exposed)?;
        if cors.with_credentials {
            let name = header::ACCESS_CONTROL_ALLOW_CREDENTIALS;
            put(&mut always, name, "true".to_owned())?;
        }
        let (methods, headers) = (cors.methods.join(","), cors.headers.join(","));
        put(&mut ahead, header::ACCESS_CONTROL_ALLOW_METHODS, methods)?;
        put(&mut ahead, header::ACCESS_CONTROL_ALLOW_HEADERS, headers)?;
        let age = cors.max_age_seconds.map(|seconds| seconds.to_string());
        put(
            &mut ahead,
            header::ACCESS_CONTROL_MAX_AGE,
            age.unwrap_or_default(),
        )?;
        Ok(Self {
            origins: cors.origins.clone(),
            patterns: patterns.collect::<Result<_, _>>()?,
            always,
            ahead,
        })
    }

    /// Answers a preflight request.
    pub fn before(&self, parts: &Parts) -> Option<Response<Answer>> {
        let is_ahead = parts.method == Method::OPTIONS
            && parts
                .headers
                .contains_key(header::ACCESS_CONTROL_REQUEST_METHOD)
            && parts.headers.contains_key(header::ORIGIN);
        if !is_ahead {
            return None;
        }
        let mut answer = plain(StatusCode::OK);
        *answer.body_mut() = Answer::whole(bytes::Bytes::new());
        answer.headers_mut().extend(self.ahead.iter().cloned());
        Some(answer)
    }

    pub fn after(
        &self,
        mut answer: Response<Answer>,
        origin: Option<&HeaderValue>,
    ) -> Response<Answer> {
        let headers: &mut HeaderMap = answer.headers_mut();
        if let Some(allowed) = origin.and_then(|origin| self.allowed(origin)) {
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, allowed);
            headers.extend(self.always.iter().cloned());
        }
        headers.append(header::VARY, HeaderValue::from_static("Origin"));
        answer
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
