//! Subrequests to other services: forward auth and error pages.

use http::request::Parts;
use http::{HeaderValue, Request, Response, StatusCode, Uri, header};

use crate::context::RequestContext;
use crate::middlewares::{ForwardAuth, plain};
use crate::proxy::Proxy;
use crate::request_body::RequestBody;
use crate::response_body::ResponseBody;

/// Size limit for the body of a subrequest's response.
const MAX_PAGE_BYTES: usize = 1 << 20;

/// Forward auth. Any response but a success goes to the client; no response denies the request.
pub(super) async fn before(
    proxy: &Proxy,
    auth: &ForwardAuth,
    parts: &mut Parts,
    context: &RequestContext,
) -> Option<Response<ResponseBody>> {
    let mut request = auth.request(parts, context);
    super::headers::drop_hop_headers(request.headers_mut());
    let Some(response) = proxy.subrequest_to_uri(request).await else {
        return Some(plain(StatusCode::BAD_GATEWAY));
    };
    if response.status().is_success() {
        auth.copy(response.headers(), &mut parts.headers);
        return None;
    }
    let (mut parts, body) = response.into_parts();
    let Some(content) = body.collect(MAX_PAGE_BYTES).await else {
        return Some(plain(StatusCode::BAD_GATEWAY));
    };
    parts.headers.remove(header::CONTENT_LENGTH);
    parts.headers.remove(header::TRANSFER_ENCODING);
    parts.headers.remove(header::CONNECTION);
    Some(Response::from_parts(parts, ResponseBody::whole(content)))
}

/// Replaces an error response with a service's error page, if it has one.
pub(super) async fn error_page(
    proxy: &Proxy,
    service: &str,
    path: &str,
    response: Response<ResponseBody>,
    context: &RequestContext,
) -> Response<ResponseBody> {
    match page(proxy, service, path, context).await {
        Some(mut page) => {
            *page.status_mut() = response.status();
            page
        }
        None => response,
    }
}

async fn page(
    proxy: &Proxy,
    service: &str,
    path: &str,
    context: &RequestContext,
) -> Option<Response<ResponseBody>> {
    let mut request = Request::new(RequestBody::Whole(bytes::Bytes::new()));
    *request.uri_mut() = path.parse::<Uri>().ok()?;
    let host = HeaderValue::from_str(&context.host).ok()?;
    request.headers_mut().insert(header::HOST, host);
    let service = proxy.service(service)?;
    let (parts, body) = proxy.subrequest(&service, request).await?.into_parts();
    let mut page = Response::new(ResponseBody::whole(body.collect(MAX_PAGE_BYTES).await?));
    if let Some(kind) = parts.headers.get(header::CONTENT_TYPE) {
        page.headers_mut()
            .insert(header::CONTENT_TYPE, kind.clone());
    }
    Some(page)
}
