//! Subrequests to other services: forward auth and error pages.

use http::request::Parts;
use http::{HeaderValue, Request, Response, StatusCode, Uri, header};

use crate::context::Visit;
use crate::middlewares::{Ask, plain};
use crate::proxy::Proxy;
use crate::request_body::Question;
use crate::response_body::Answer;

/// Size limit for the body of a subrequest's response.
const MAX_PAGE_BYTES: usize = 1 << 20;

/// Forward auth. Any response but a success goes to the client; no response denies the request.
pub(super) async fn before(
    proxy: &Proxy,
    ask: &Ask,
    parts: &mut Parts,
    visit: &Visit,
) -> Option<Response<Answer>> {
    let mut question = ask.question(parts, visit);
    super::headers::drop_hop_headers(question.headers_mut());
    let Some(answer) = proxy.ask_address(question).await else {
        return Some(plain(StatusCode::BAD_GATEWAY));
    };
    if answer.status().is_success() {
        ask.copy(answer.headers(), &mut parts.headers);
        return None;
    }
    let (mut parts, body) = answer.into_parts();
    let Some(content) = body.collect(MAX_PAGE_BYTES).await else {
        return Some(plain(StatusCode::BAD_GATEWAY));
    };
    parts.headers.remove(header::CONTENT_LENGTH);
    parts.headers.remove(header::TRANSFER_ENCODING);
    parts.headers.remove(header::CONNECTION);
    Some(Response::from_parts(parts, Answer::whole(content)))
}

/// Replaces an error response with a service's error page, if it has one.
pub(super) async fn error_page(
    proxy: &Proxy,
    service: &str,
    path: &str,
    answer: Response<Answer>,
    visit: &Visit,
) -> Response<Answer> {
    match page(proxy, service, path, visit).await {
        Some(mut page) => {
            *page.status_mut() = answer.status();
            page
        }
        None => answer,
    }
}

async fn page(proxy: &Proxy, service: &str, path: &str, visit: &Visit) -> Option<Response<Answer>> {
    let mut request = Request::new(Question::Whole(bytes::Bytes::new()));
    *request.uri_mut() = path.parse::<Uri>().ok()?;
    let host = HeaderValue::from_str(&visit.host).ok()?;
    request.headers_mut().insert(header::HOST, host);
    let service = proxy.service(service)?;
    let (parts, body) = proxy.ask(&service, request).await?.into_parts();
    let mut page = Response::new(Answer::whole(body.collect(MAX_PAGE_BYTES).await?));
    if let Some(kind) = parts.headers.get(header::CONTENT_TYPE) {
        page.headers_mut()
            .insert(header::CONTENT_TYPE, kind.clone());
    }
    Some(page)
}
