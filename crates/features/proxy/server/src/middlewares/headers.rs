//! The middleware that sets and removes request and response headers.

use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Response, header};

use super::{StepError, header_name};
use crate::context::Visit;
use crate::response_body::Answer;
use crate::table::{HeaderChange, StrictTransport};

#[derive(Debug)]
pub(crate) struct Headers {
    request: Vec<(HeaderName, Option<HeaderValue>)>,
    answer: Vec<(HeaderName, Option<HeaderValue>)>,
    strict_transport: Option<(HeaderValue, bool)>,
}

impl Headers {
    pub fn new(
        request: &[HeaderChange],
        answer: &[HeaderChange],
        strict_transport: Option<StrictTransport>,
    ) -> Result<Self, StepError> {
        let strict_transport = strict_transport.map(|wanted| {
            let mut value = format!("max-age={}", wanted.seconds);
            if wanted.with_subdomains {
                value.push_str("; includeSubDomains");
            }
            if wanted.is_preloaded {
                value.push_str("; preload");
            }
            let value = HeaderValue::from_str(&value).map_err(|_| StepError::Header(value));
            value.map(|value| (value, wanted.is_forced))
        });
        Ok(Self {
            request: request.iter().map(read).collect::<Result<_, _>>()?,
            answer: answer.iter().map(read).collect::<Result<_, _>>()?,
            strict_transport: strict_transport.transpose()?,
        })
    }

    pub fn before(&self, parts: &mut Parts, visit: &mut Visit) {
        for (name, value) in &self.request {
            if *name == header::HOST
                && let Some(host) = value
            {
                visit.sent_host = Some(host.clone());
            }
        }
        change(&mut parts.headers, &self.request);
    }

    pub fn after(&self, mut answer: Response<Answer>, visit: &Visit) -> Response<Answer> {
        change(answer.headers_mut(), &self.answer);
        if let Some((value, is_forced)) = &self.strict_transport
            && (visit.has_tls || *is_forced)
        {
            let name = header::STRICT_TRANSPORT_SECURITY;
            answer.headers_mut().insert(name, value.clone());
        }
        answer
    }
}

fn read(change: &HeaderChange) -> Result<(HeaderName, Option<HeaderValue>), StepError> {
    let name = header_name(&change.name)?;
    let wrong = |_| StepError::Header(format!("{}: {}", change.name, change.value));
    let value = match change.value.as_str() {
        "" => None,
        value => Some(HeaderValue::from_str(value).map_err(wrong)?),
    };
    Ok((name, value))
}

fn change(headers: &mut HeaderMap, changes: &[(HeaderName, Option<HeaderValue>)]) {
    for (name, value) in changes {
        match value {
            Some(value) => {
                headers.insert(name, value.clone());
            }
            None => {
                headers.remove(name);
            }
        }
    }
}
