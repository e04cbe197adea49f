//! The copy of a request that may be sent again, although a task may have read it.

use http::request::Parts;
use http::{Request, header};
use hyper::body::Body as _;

use crate::request_body::RequestBody;

pub(crate) struct RequestCopy(Parts);

impl RequestCopy {
    /// `None` unless the request is idempotent, and has no body.
    pub fn of(request: &Request<RequestBody>) -> Option<Self> {
        let is_repeatable = request.method().is_idempotent() && request.body().is_end_stream();
        let is_upgrade = request.headers().contains_key(header::UPGRADE);
        if !is_repeatable || is_upgrade {
            return None;
        }
        let mut copy = Request::new(());
        *copy.method_mut() = request.method().clone();
        *copy.uri_mut() = request.uri().clone();
        *copy.version_mut() = request.version();
        *copy.headers_mut() = request.headers().clone();
        Some(Self(copy.into_parts().0))
    }

    pub fn request(&self) -> Request<RequestBody> {
        Request::from_parts(self.0.clone(), RequestBody::Whole(bytes::Bytes::new()))
    }
}
