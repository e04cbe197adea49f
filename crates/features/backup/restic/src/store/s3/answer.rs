//! What a bucket's server says, in XML of a few known elements.

use std::io;

use http::StatusCode;

/// A page of a list of files.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Listing {
    pub files: Vec<(String, u64)>,
    /// What to ask the next page with.
    pub next: Option<String>,
}

/// The text in the first `<name>` of a document, and what comes after it.
fn element<'a>(text: &'a str, name: &str) -> Option<(&'a str, &'a str)> {
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    rest.split_once(&format!("</{name}>"))
}

fn plain(text: &str) -> String {
    let entities = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&apos;", "'"),
        ("&#34;", "\""),
        ("&#39;", "'"),
        ("&amp;", "&"),
    ];
    let entities = entities.iter();
    entities.fold(text.to_owned(), |text, (entity, char)| {
        text.replace(entity, char)
    })
}

impl Listing {
    /// Refuses all but a complete page: a file that is missing from a listing is taken to be gone.
    pub(crate) fn read(text: &[u8]) -> io::Result<Self> {
        let text = String::from_utf8_lossy(text);
        let body = text.trim_end().strip_suffix("</ListBucketResult>");
        let body = body.and_then(|body| body.split_once("<ListBucketResult"));
        let (_, body) = body.ok_or_else(|| bad_listing("it is not a ListBucketResult"))?;
        let mut page = Self::default();
        for entry in body.split("<Contents").skip(1) {
            let file = entry.split_once("</Contents>").and_then(|(file, _)| {
                let size = element(file, "Size")?.0.trim().parse().ok()?;
                Some((plain(element(file, "Key")?.0), size))
            });
            let file = file.ok_or_else(|| bad_listing("an entry has no key or no size"))?;
            page.files.push(file);
        }
        let token = element(body, "NextContinuationToken").map(|(token, _)| plain(token));
        page.next = match element(body, "IsTruncated").map(|(is, _)| is.trim()) {
            Some("false") => None,
            Some("true") if token.as_ref().is_some_and(|token| !token.is_empty()) => token,
            Some("true") => {
                return Err(bad_listing("it is truncated without a continuation token"));
            }
            _ => return Err(bad_listing("it does not say whether it is truncated")),
        };
        Ok(page)
    }
}

pub(super) fn bad_listing(why: &str) -> io::Error {
    let text = format!("invalid listing from the server: {why}");
    io::Error::new(io::ErrorKind::InvalidData, text)
}

/// Why a server did not do what it was asked for.
#[derive(Debug)]
pub(super) struct Refusal {
    kind: io::ErrorKind,
    text: String,
    /// The server has a fault, and may answer the next try.
    pub may_pass: bool,
}

impl Refusal {
    pub(super) fn read(status: StatusCode, text: &[u8]) -> Self {
        let text = String::from_utf8_lossy(text);
        let part = |name| element(&text, name).map(|(part, _)| plain(part));
        let code = part("Code").unwrap_or_default();
        let is_missing = status == StatusCode::NOT_FOUND && code != "NoSuchBucket";
        let said = part("Message").unwrap_or_default();
        let text = match code.is_empty() {
            true => format!("the server answered {status}"),
            false => format!("{said} ({code})"),
        };
        Self {
            kind: match is_missing {
                true => io::ErrorKind::NotFound,
                false => io::ErrorKind::Other,
            },
            text,
            may_pass: status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED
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
        assert!(Refusal::read(StatusCode::SERVICE_UNAVAILABLE, b"").may_pass);
    }
}
