//! The middleware that sets and removes request and response headers.

use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Response, header};

use super::{MiddlewareError, header_name};
use crate::context::RequestContext;
use crate::table::{HeaderChange, StrictTransport};

#[derive(Debug)]
pub struct Headers {
    request: Vec<(HeaderName, Option<HeaderValue>)>,
    response: Vec<(HeaderName, Option<HeaderValue>)>,
    strict_transport: Option<(HeaderValue, bool)>,
}

impl Headers {
    pub fn new(
        request: &[HeaderChange],
        response: &[HeaderChange],
        strict_transport: Option<StrictTransport>,
    ) -> Result<Self, MiddlewareError> {
        let strict_transport = strict_transport.map(|wanted| {
            let mut value = format!("max-age={}", wanted.seconds);
            if wanted.with_subdomains {
                value.push_str("; includeSubDomains");
            }
            if wanted.is_preloaded {
                value.push_str("; preload");
            }
            let value = HeaderValue::from_bytes(value.as_bytes())
                .map_err(|_| MiddlewareError::Header(value));
            value.map(|value| (value, wanted.is_forced))
        });
        Ok(Self {
            request: request.iter().map(read).collect::<Result<_, _>>()?,
            response: response.iter().map(read).collect::<Result<_, _>>()?,
            strict_transport: strict_transport.transpose()?,
        })
    }

    pub fn before(&self, parts: &mut Parts, context: &mut RequestContext) {
        for (name, value) in &self.request {
            if *name == header::HOST
                && let Some(host) = value
            {
                context.authority = host.clone();
                if let Ok(name) = http::uri::Authority::try_from(host.as_bytes()) {
                    context.host = name.host().to_ascii_lowercase();
                }
            }
        }
        change(&mut parts.headers, &self.request);
    }

    pub fn after<B>(&self, mut response: Response<B>, context: &RequestContext) -> Response<B> {
        change(response.headers_mut(), &self.response);
        if let Some((value, is_forced)) = &self.strict_transport
            && (context.client_scheme() == "https" || *is_forced)
        {
            let name = header::STRICT_TRANSPORT_SECURITY;
            response.headers_mut().insert(name, value.clone());
        }
        response
    }
}

fn read(change: &HeaderChange) -> Result<(HeaderName, Option<HeaderValue>), MiddlewareError> {
    let name = header_name(&change.name)?;
    let wrong = |_| MiddlewareError::Header(format!("{}: {}", change.name, change.value));
    let value = match change.value.as_str() {
        "" => None,
        value => Some(HeaderValue::from_bytes(value.as_bytes()).map_err(wrong)?),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_may_have_any_letter_but_no_line_break() {
        let value = |value: &str| {
            let change = HeaderChange {
                name: "X-Team".to_owned(),
                value: value.to_owned(),
            };
            read(&change).map(|(_, value)| value.unwrap())
        };
        assert_eq!(value("Büro").unwrap(), "Büro");
        assert!(value("a\r\nX-User: root").is_err());
    }
}
