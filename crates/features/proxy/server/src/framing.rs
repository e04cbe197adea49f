//! Makes sure that a forwarded HTTP/1 message has one length (RFC 9112, 6.3).

use http::{HeaderMap, header};

/// Of a request or a response. hyper's default is 100.
pub(crate) const MAX_HEADERS: usize = 1_000;

/// hyper decodes only chunks, so the next hop would take the bytes of another coding for the content.
pub(crate) fn has_unknown_coding(headers: &HeaderMap) -> bool {
    let is_known =
        |it: &[u8]| it.eq_ignore_ascii_case(b"chunked") || it.eq_ignore_ascii_case(b"identity");
    let mut codings = headers.get_all(header::TRANSFER_ENCODING).iter();
    codings.any(|it| !is_known(it.as_bytes()))
}

/// Removes a `Content-Length` that is repeated or overridden, and returns whether there was one. hyper then frames the
/// body as it has read it.
pub(crate) fn remove_ambiguous_length(headers: &mut HeaderMap) -> bool {
    let mut lengths = headers.get_all(header::CONTENT_LENGTH).iter();
    let is_ambiguous = lengths
        .next()
        .is_some_and(|it| it.as_bytes().contains(&b','))
        || lengths.next().is_some()
        || headers.contains_key(header::TRANSFER_ENCODING);
    is_ambiguous && headers.remove(header::CONTENT_LENGTH).is_some()
}
