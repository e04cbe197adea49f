//! Subrequests to other services: forward auth and error pages.

use std::time::Duration;

use http::request::Parts;
use http::{HeaderValue, Request, Response, StatusCode, Uri, header};
use http_body_util::{BodyExt as _, Limited};
use skep_middleware::context::RequestContext;
use skep_middleware::middlewares::ForwardAuth;

use crate::proxy::Proxy;
use crate::request_body::RequestBody;
use crate::response_body::ResponseBody;
use crate::responses::plain;

/// Size limit for the body of a subrequest's response.
const MAX_PAGE_BYTES: usize = 1 << 20;
/// For the answer of an auth service, as in Traefik.
const AUTH_TIMEOUT: Duration = Duration::from_secs(30);

/// Forward auth. Any response but a success goes to the client; no response denies the request.
pub(super) async fn before(
    proxy: &Proxy,
    auth: &ForwardAuth,
    parts: &mut Parts,
    body: &mut RequestBody,
    context: &mut RequestContext,
) -> Option<Response<ResponseBody>> {
    let size = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
    let mut request = auth.request(parts, context).map(RequestBody::Whole);
    super::headers::drop_hop_headers(request.headers_mut());
    if let Some(limit) = auth.options.max_body_bytes {
        let Ok(Ok(content)) = tokio::time::timeout(
            AUTH_TIMEOUT,
            Limited::new(&mut *body, size(limit)).collect(),
        )
        .await
        else {
            return Some(plain(StatusCode::UNAUTHORIZED));
        };
        let content = content.to_bytes();
        *request.body_mut() = RequestBody::Whole(content.clone());
        *body = RequestBody::Whole(content);
    }
    let answer = async {
        let (head, body) = proxy
            .ask_auth_service(request, &auth.options)
            .await?
            .into_parts();
        Some((
            head,
            body.collect(auth.options.max_response_bytes.map_or(MAX_PAGE_BYTES, size))
                .await,
        ))
    };
    let Ok(Some((mut head, content))) = tokio::time::timeout(AUTH_TIMEOUT, answer).await else {
        return Some(plain(StatusCode::INTERNAL_SERVER_ERROR));
    };
    let Some(content) = content else {
        return Some(plain(StatusCode::UNAUTHORIZED));
    };
    if head.status.is_success() {
        auth.copy(&head.headers, &mut parts.headers);
        auth.note(&head.headers, context);
        return None;
    }
    head.headers.remove(header::CONTENT_LENGTH);
    head.version = http::Version::HTTP_11;
    super::headers::drop_hop_headers(&mut head.headers);
    auth.resolve_location(&mut head.headers);
    Some(Response::from_parts(head, ResponseBody::whole(content)))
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
    let host = HeaderValue::from_bytes(context.host.as_bytes()).ok()?;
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
