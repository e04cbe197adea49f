//! The swarm's custom error page, and the page of a service under maintenance.

use http::{HeaderValue, Response, StatusCode, header};
use skep_middleware::middlewares::Generated;

use crate::response_body::ResponseBody;
use crate::services::Service;
use crate::shared::Serving;

/// The operator's text is never markup, and no cache keeps it.
pub(super) fn maintenance_page(service: &Service) -> Response<ResponseBody> {
    let text = service.spec.maintenance.as_deref().unwrap_or_default();
    let mut response = Response::new(ResponseBody::whole(format!("{text}\n")));
    *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    for (name, value) in [
        (header::CONTENT_TYPE, "text/plain; charset=utf-8"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
    ] {
        response
            .headers_mut()
            .insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Applies the swarm's error page to errors that the proxy itself generated.
pub(super) fn show_page(serving: &Serving, response: &mut Response<ResponseBody>) {
    let Some(page) = &serving.table.error_page else {
        return;
    };
    if response.extensions().get::<Generated>().is_none() {
        return;
    }
    let status = response.status();
    let words = status.canonical_reason().unwrap_or_default();
    let page = page
        .replace("{status}", status.as_str())
        .replace("{text}", words);
    *response.body_mut() = ResponseBody::whole(page);
    let html = HeaderValue::from_static("text/html; charset=utf-8");
    response.headers_mut().insert(header::CONTENT_TYPE, html);
}
