//! Parses an S3 server's XML responses: listings and errors.
//!
//! The parser of `rusty_s3` is too lenient for a prune: it takes a listing without `IsTruncated` for complete.

use std::io;

use http::StatusCode;
use serde::Deserialize;

/// A page of a list of files.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Listing {
    pub files: Vec<(String, u64)>,
    /// The continuation token for the next page.
    pub next: Option<String>,
}

/// The variant is the name of the root element.
#[derive(Deserialize)]
enum Document {
    ListBucketResult(ListBucketResult),
    Error(ErrorResponse),
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListBucketResult {
    #[serde(default)]
    contents: Vec<Object>,
    is_truncated: Option<String>,
    next_continuation_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Object {
    key: Option<String>,
    size: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ErrorResponse {
    code: String,
    message: String,
}

impl Listing {
    /// Refuses all but a complete page: a file that is missing from a listing is taken to be gone.
    pub(crate) fn read(text: &[u8]) -> io::Result<Self> {
        let text = String::from_utf8_lossy(text);
        // The parser ignores whatever follows the root element.
        let is_whole = text.trim_end().ends_with("</ListBucketResult>");
        let page = match quick_xml::de::from_str(&text) {
            Ok(Document::ListBucketResult(page)) if is_whole => page,
            Err(error) if is_whole => return Err(bad_listing(&error.to_string())),
            _ => return Err(bad_listing("it is not a ListBucketResult")),
        };
        let file = |object: Object| Some((object.key?, object.size?.trim().parse().ok()?));
        let files: Option<Vec<_>> = page.contents.into_iter().map(file).collect();
        let files = files.ok_or_else(|| bad_listing("an entry has no key or no size"))?;
        let token = page.next_continuation_token;
        let next = match page.is_truncated.as_deref().map(str::trim) {
            Some("false") => None,
            Some("true") if token.as_ref().is_some_and(|token| !token.is_empty()) => token,
            Some("true") => {
                return Err(bad_listing("it is truncated without a continuation token"));
            }
            _ => return Err(bad_listing("it does not say whether it is truncated")),
        };
        Ok(Self { files, next })
    }
}

pub(super) fn bad_listing(why: &str) -> io::Error {
    let text = format!("invalid listing from the server: {why}");
    io::Error::new(io::ErrorKind::InvalidData, text)
}

/// An error response of the server.
#[derive(Debug)]
pub(super) struct Refusal {
    kind: io::ErrorKind,
    text: String,
    /// A server error; a retry may succeed.
    pub may_pass: bool,
    /// The server wants the bucket in the host name.
    pub needs_virtual_host: bool,
}

impl Refusal {
    pub(super) fn read(status: StatusCode, text: &[u8]) -> Self {
        let ErrorResponse { code, message } =
            match quick_xml::de::from_str(&String::from_utf8_lossy(text)) {
                Ok(Document::Error(error)) => error,
                _ => ErrorResponse::default(),
            };
        let is_missing = status == StatusCode::NOT_FOUND && code != "NoSuchBucket";
        // S3 answers these with 400 or 409.
        let is_transient = matches!(
            code.as_str(),
            "RequestTimeout" | "IncompleteBody" | "BadDigest" | "OperationAborted"
        );
        let text = match code.is_empty() {
            true => format!("the server answered {status}"),
            false => format!("{message} ({code})"),
        };
        Self {
            kind: match is_missing {
                true => io::ErrorKind::NotFound,
                false => io::ErrorKind::Other,
            },
            text,
            // Huawei OBS, Alibaba OSS and Tencent COS.
            needs_virtual_host: matches!(
                code.as_str(),
                "VirtualHostDomainRequired"
                    | "SecondLevelDomainForbidden"
                    | "PathStyleDomainForbidden"
            ),
            may_pass: is_transient
                || status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED
                || matches!(
                    status,
                    StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT
                ),
        }
    }

    pub(super) fn unreachable(why: String) -> Self {
        Self {
            kind: io::ErrorKind::ConnectionRefused,
            text: why,
            may_pass: true,
            needs_virtual_host: false,
        }
    }
}

impl From<Refusal> for io::Error {
    fn from(refusal: Refusal) -> Self {
        io::Error::new(refusal.kind, refusal.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_and_refusals_are_read() {
        let text = "<?xml version=\"1.0\"?><ListBucketResult xmlns=\"s3\"><IsTruncated>true</IsTruncated>\
            <Contents><Key>a/keys/1&amp;2</Key><Size>7</Size></Contents><Contents><Key>b</Key><Size>0</Size></Contents>\
            <NextContinuationToken>t&lt;</NextContinuationToken></ListBucketResult>";
        let page = Listing::read(text.as_bytes()).unwrap();
        assert_eq!(
            page.files,
            [("a/keys/1&2".to_owned(), 7), ("b".to_owned(), 0)]
        );
        assert_eq!(page.next.as_deref(), Some("t<"));
        for end in 0..text.len() {
            assert!(Listing::read(&text.as_bytes()[..end]).is_err(), "{end}");
        }
        for part in [
            "t&lt;",
            "<NextContinuationToken>",
            "<IsTruncated>true</IsTruncated>",
            "<Key>b</Key>",
            "<Size>7</Size>",
            "</Contents>",
        ] {
            let page = Listing::read(text.replacen(part, "", 1).as_bytes());
            assert!(page.is_err(), "without {part}");
        }

        let gone = b"<Error><Code>NoSuchBucket</Code><Message>It is gone</Message></Error>";
        let refusal = Refusal::read(StatusCode::NOT_FOUND, gone);
        assert_eq!(
            (refusal.kind, refusal.may_pass),
            (io::ErrorKind::Other, false)
        );
        assert_eq!(refusal.text, "It is gone (NoSuchBucket)");
        let missing = Refusal::read(StatusCode::NOT_FOUND, b"");
        assert_eq!(missing.kind, io::ErrorKind::NotFound);
        let timeout = b"<Error><Code>RequestTimeout</Code></Error>";
        assert!(Refusal::read(StatusCode::BAD_REQUEST, timeout).may_pass);
        assert!(Refusal::read(StatusCode::SERVICE_UNAVAILABLE, b"").may_pass);
    }
}
