//! The response phase of middlewares, which works on streamed bodies.

use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use skep_middleware::context::RequestContext;
use skep_middleware::middlewares::{self, Action};

use crate::response_body::ResponseBody;

/// A response with nothing but its status, as text.
pub(crate) fn plain(status: StatusCode) -> Response<ResponseBody> {
    middlewares::plain(status).map(ResponseBody::whole)
}

/// What middlewares need from the request when they handle its response.
#[derive(Debug)]
pub(crate) struct Before {
    takes_gzip: bool,
    origin: Option<HeaderValue>,
}

impl Before {
    pub fn new(headers: &HeaderMap) -> Self {
        let accepted = headers.get_all(header::ACCEPT_ENCODING).iter();
        let accepted = accepted.filter_map(|value| value.to_str().ok());
        let takes_gzip = accepted.flat_map(|value| value.split(',')).any(|coding| {
            let (name, quality) = coding.split_once(';').unwrap_or((coding, ""));
            let quality = quality.trim().strip_prefix("q=").unwrap_or("1");
            name.trim().eq_ignore_ascii_case("gzip") && quality.parse::<f32>() != Ok(0.0)
        });
        let origin = headers.get(header::ORIGIN).cloned();
        Self { takes_gzip, origin }
    }
}

/// Changes a response on its way back, after the service or a later middleware.
pub(crate) fn after(
    action: &Action,
    before: &Before,
    response: Response<ResponseBody>,
    context: &mut RequestContext,
) -> Response<ResponseBody> {
    match action {
        Action::CircuitBreaker(breaker, _) => {
            if let Some(at) = context.admitted_at.pop().flatten() {
                breaker.record(response.status().as_u16(), at, std::time::Instant::now());
            }
            response
        }
        Action::ResponseLimit(bytes)
            if hyper::body::Body::size_hint(response.body()).lower() > *bytes =>
        {
            plain(StatusCode::INTERNAL_SERVER_ERROR)
        }
        Action::ResponseLimit(bytes) => response.map(|it| it.limited(*bytes)),
        Action::Headers(headers) => headers.after(response, context),
        Action::Cors(cors) => cors.after(response, before.origin.as_ref()),
        Action::Compress {
            min_bytes,
            excluded,
        } if before.takes_gzip && should_compress(&response, *min_bytes, excluded) => {
            compress(response)
        }
        _ => response,
    }
}

fn should_compress(response: &Response<ResponseBody>, min_bytes: u64, excluded: &[String]) -> bool {
    let headers = response.headers();
    let kind = headers.get(header::CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let kind = kind.split(';').next().unwrap_or_default().trim();
    let is_short = hyper::body::Body::size_hint(response.body())
        .exact()
        .is_some_and(|length| length < min_bytes);
    let has_content = !matches!(
        response.status(),
        StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED | StatusCode::PARTIAL_CONTENT
    );
    let is_compressed = headers.contains_key(header::CONTENT_ENCODING)
        || ["image/png", "image/jpeg", "image/webp", "image/gif"].contains(&kind)
        || ["video/", "audio/", "application/grpc", "font/woff"]
            .iter()
            .any(|prefix| kind.starts_with(prefix));
    has_content && !is_short && !is_compressed && !excluded.iter().any(|excluded| excluded == kind)
}

fn compress(response: Response<ResponseBody>) -> Response<ResponseBody> {
    let (mut parts, body) = response.into_parts();
    parts.headers.remove(header::CONTENT_LENGTH);
    parts.headers.remove(header::ACCEPT_RANGES);
    let gzip = HeaderValue::from_static("gzip");
    parts.headers.insert(header::CONTENT_ENCODING, gzip);
    let varies = HeaderValue::from_static("Accept-Encoding");
    parts.headers.append(header::VARY, varies);
    Response::from_parts(parts, body.compressed())
}
