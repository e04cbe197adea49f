//! The swarm's custom error page.

use http::{HeaderValue, Response, header};
use skep_middleware::middlewares::Generated;

use crate::response_body::ResponseBody;
use crate::shared::Serving;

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
