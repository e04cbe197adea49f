//! Follows redirects without sending credentials to another origin.
//!
//! Any header and any body may hold a credential. So only the headers of a short list leave the origin, and no body does.

use reqwest::{Method, Request, RequestBuilder, Response, StatusCode, Url, header};

const MAX_REDIRECTS: usize = 10;

/// What another origin gets of a request's headers.
const PUBLIC_HEADERS: [&str; 2] = ["accept", "range"];

/// Why a request has no response. It names no URL, because that can contain a secret.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    #[error(transparent)]
    Transport(reqwest::Error),
    #[error("stopped after {MAX_REDIRECTS} redirects")]
    TooManyRedirects,
    #[error("redirected to {origin}, but a request's body is not sent to another server")]
    BodyRedirected { origin: String },
}

impl From<reqwest::Error> for RequestError {
    fn from(error: reqwest::Error) -> Self {
        Self::Transport(error.without_url())
    }
}

/// Sends a request and follows its redirects. A streamed body cannot be sent twice, so its redirect is the response.
pub async fn send(request: RequestBuilder) -> Result<Response, RequestError> {
    let (client, request) = request.build_split();
    let mut request = request?;
    let first_url = request.url().clone();
    for _ in 0..=MAX_REDIRECTS {
        let copy = request.try_clone();
        let mut response = client.execute(request).await?;
        let (Some(sent), Some(target)) = (copy, target_of(&response)) else {
            if !is_same_origin(&first_url, response.url()) {
                // A challenge names where to send the password. That is not for another server to say.
                response.headers_mut().remove(header::WWW_AUTHENTICATE);
            }
            return Ok(response);
        };
        request = redirected(sent, response.status(), target)?;
    }
    Err(RequestError::TooManyRedirects)
}

fn target_of(response: &Response) -> Option<Url> {
    if !matches!(response.status().as_u16(), 301..=303 | 307 | 308) {
        return None;
    }
    let location = response.headers().get(header::LOCATION)?;
    let location = std::str::from_utf8(location.as_bytes()).ok()?;
    response.url().join(location).ok()
}

/// The next request. It is made from the previous one, so what one hop has dropped is in no later hop.
fn redirected(
    mut request: Request,
    status: StatusCode,
    target: Url,
) -> Result<Request, RequestError> {
    // RFC 9110, 15.4.
    let becomes_get = match status {
        StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND => request.method() == Method::POST,
        StatusCode::SEE_OTHER => request.method() != Method::HEAD,
        _ => false,
    };
    if becomes_get {
        *request.method_mut() = Method::GET;
        *request.body_mut() = None;
        request.headers_mut().remove(header::CONTENT_LENGTH);
        request.headers_mut().remove(header::CONTENT_TYPE);
    }
    if !is_same_origin(request.url(), &target) {
        let body = request.body().and_then(reqwest::Body::as_bytes);
        if body.is_some_and(|body| !body.is_empty()) {
            let origin = target.origin().ascii_serialization();
            return Err(RequestError::BodyRedirected { origin });
        }
        let headers = std::mem::take(request.headers_mut());
        for (name, value) in &headers {
            if PUBLIC_HEADERS.contains(&name.as_str()) {
                request.headers_mut().append(name, value.clone());
            }
        }
    }
    *request.url_mut() = target;
    Ok(request)
}

/// Scheme, host and port are the same, or a host sends its clients from port 80 to HTTPS.
fn is_same_origin(from: &Url, to: &Url) -> bool {
    let has_default_ports = from.port().is_none() && to.port().is_none();
    let adds_tls = from.scheme() == "http" && to.scheme() == "https";
    from.origin() == to.origin() || (adds_tls && has_default_ports && from.host() == to.host())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(text: &str) -> Url {
        text.parse().unwrap()
    }

    fn request(method: Method, address: &str) -> Request {
        let mut request = Request::new(method, url(address));
        for name in ["authorization", "range", "x-auth-key"] {
            request.headers_mut().insert(name, "x".parse().unwrap());
        }
        request
    }

    #[test]
    fn credentials_end_at_the_first_hop_to_another_origin() {
        for (hops, keeps_credentials) in [
            ("https://a.test/1 https://a.test:443/2", true),
            ("http://a.test https://a.test", true),
            ("https://a.test http://a.test", false),
            ("http://a.test https://a.test:8443", false),
            ("https://a.test https://cdn.a.test", false),
            ("https://a.test https://b.test/1 https://b.test/2", false),
            ("https://a.test https://b.test https://a.test", false),
        ] {
            let mut urls = hops.split(' ');
            let mut sent = request(Method::GET, urls.next().unwrap());
            for next in urls {
                sent = redirected(sent, StatusCode::FOUND, url(next)).unwrap();
            }
            let expected = if keeps_credentials { 3 } else { 1 };
            assert_eq!(sent.headers().len(), expected, "{hops}");
            assert!(sent.headers().contains_key("range"), "{hops}");
        }
    }

    #[test]
    fn a_body_is_sent_only_to_its_origin() {
        let post = |status, target| {
            let mut sent = request(Method::POST, "https://a.test");
            *sent.body_mut() = Some("refresh_token=x".into());
            redirected(sent, status, url(target))
        };
        let near = post(StatusCode::TEMPORARY_REDIRECT, "https://a.test/2").unwrap();
        assert!(near.method() == Method::POST && near.body().is_some());
        let far = post(StatusCode::TEMPORARY_REDIRECT, "https://b.test");
        assert!(matches!(far, Err(RequestError::BodyRedirected { .. })));
        let get = post(StatusCode::FOUND, "https://b.test").unwrap();
        assert!(get.method() == Method::GET && get.body().is_none());
    }
}
