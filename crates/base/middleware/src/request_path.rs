//! Normalises a request's path, so that rules, middlewares and services all see the same one (RFC 3986, 6.2.2).

use std::borrow::Cow;

use http::Uri;
use http::uri::PathAndQuery;
use percent_encoding::{percent_decode_str, percent_encode_byte};

/// Characters that mean something else when they are percent-encoded, and so stay as the client wrote them.
const RESERVED: &[u8] = b"/:@[]!$&'()*+,;=";

/// Normalises percent-encoding, merges slashes and resolves `.` and `..`. None: the path is malformed, or has a dot
/// segment that only some servers would resolve, as in `/a/..%2Fb`.
pub fn normalize(path: &str) -> Option<Cow<'_, str>> {
    let is_malformed = |(at, _): (usize, &str)| escaped(&path.as_bytes()[at..]).is_none();
    if !path.starts_with('/') || path.match_indices('%').any(is_malformed) {
        return None;
    }
    let mut path = normalize_encoding(path);
    if path.contains("//") || path.contains("/.") {
        path = Cow::Owned(resolve_segments(&path));
    }
    (!has_dot_segment(&path)).then_some(path)
}

/// Decodes unreserved characters, and encodes in upper case what cannot appear in a path. Paths in rules and
/// middlewares go through it too, so that they compare equal to those of requests.
pub fn normalize_encoding(path: &str) -> Cow<'_, str> {
    let is_literal = |byte: u8| is_unreserved(byte) || RESERVED.contains(&byte);
    if path.bytes().all(is_literal) {
        return Cow::Borrowed(path);
    }
    let mut normal = String::with_capacity(path.len());
    let mut rest = path.as_bytes();
    while let Some(&first) = rest.first() {
        let (byte, length, is_literal) = match escaped(rest) {
            Some(byte) => (byte, 3, is_unreserved(byte)),
            None => (first, 1, is_literal(first)),
        };
        match is_literal {
            true => normal.push(char::from(byte)),
            false => normal.push_str(percent_encode_byte(byte)),
        }
        rest = &rest[length..];
    }
    Cow::Owned(normal)
}

/// Decodes all but the characters that mean something else then, such as `%2F`.
pub fn decode_unreserved(path: &str) -> String {
    let (mut decoded, mut rest) = (Vec::new(), path.as_bytes());
    while let Some(&first) = rest.first() {
        let (byte, length) = escaped(rest)
            .filter(|it| !RESERVED.contains(it) && !b"%?#".contains(it))
            .map_or((first, 1), |it| (it, 3));
        decoded.push(byte);
        rest = &rest[length..];
    }
    String::from_utf8_lossy(&decoded).into_owned()
}

/// What lenient servers make of a normalised path, where that is another one: nginx decodes `%2F`, IIS takes a backslash
/// for a slash, Tomcat drops what follows `;` in a segment.
pub fn other_readings(path: &str) -> impl Iterator<Item = String> {
    [true, false]
        .into_iter()
        .filter_map(|drops_parameters| lenient_reading(path, drops_parameters))
}

fn lenient_reading(path: &str, drops_parameters: bool) -> Option<String> {
    if !path.contains(['%', ';']) {
        return None;
    }
    let mut read = String::with_capacity(path.len());
    let mut is_parameter = false;
    for byte in percent_decode_str(path) {
        match byte {
            b'/' | b'\\' => {
                is_parameter = false;
                if !read.ends_with('/') {
                    read.push('/');
                }
            }
            b';' if drops_parameters => is_parameter = true,
            _ if is_parameter => {}
            _ if is_unreserved(byte) || RESERVED.contains(&byte) => read.push(char::from(byte)),
            _ => read.push_str(percent_encode_byte(byte)),
        }
    }
    (read != path).then_some(read)
}

/// Whether any server could find `.` or `..` in a path.
pub fn has_dot_segment(path: &str) -> bool {
    let lenient = lenient_reading(path, true);
    let mut segments = lenient.as_deref().unwrap_or(path).split('/');
    segments.any(|segment| matches!(segment, "." | ".."))
}

/// The same address with another path. The query stays. None: no address can have this path.
pub fn with_path(uri: &Uri, path: &str) -> Option<Uri> {
    let whole = match uri.query() {
        Some(query) => format!("{path}?{query}"),
        None => path.to_owned(),
    };
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(PathAndQuery::try_from(whole).ok()?);
    Uri::from_parts(parts).ok()
}

/// A slash at the end stays only if the client wrote one, as in Traefik.
fn resolve_segments(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(segments.pop()),
            segment => segments.push(segment),
        }
    }
    if path.ends_with('/') {
        segments.push("");
    }
    format!("/{}", segments.join("/"))
}

/// The byte of the `%XX` with which `bytes` begin.
fn escaped(bytes: &[u8]) -> Option<u8> {
    let [b'%', high, low, ..] = *bytes else {
        return None;
    };
    let digit = |byte: u8| char::from(byte).to_digit(16);
    u8::try_from(digit(high)? * 16 + digit(low)?).ok()
}

fn is_unreserved(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~".contains(&byte)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every path of up to five of these pieces.
    #[test]
    fn a_normalised_path_is_stable_and_has_no_dot_segment_however_it_is_decoded() {
        let pieces = ["/", ".", "%2e", "%2f", "\\", ";", "%25", "%", "ü"];
        let mut paths = vec!["/".to_owned()];
        let mut accepted = 0;
        for _ in 0..5 {
            let longer = |path: &String| pieces.map(|piece| format!("{path}{piece}"));
            paths = paths.iter().flat_map(longer).collect();
            for normal in paths.iter().filter_map(|path| normalize(path)) {
                accepted += 1;
                assert_eq!(normalize(&normal).as_ref(), Some(&normal));
                assert!(!normal.contains("//") && normal.is_ascii(), "{normal}");
                let decoded = percent_decode_str(&normal).decode_utf8_lossy();
                let segments = decoded.split(['/', '\\']);
                let mut names = segments.filter_map(|it| it.split(';').next());
                assert!(!names.any(|it| it == "." || it == ".."), "{normal}");
            }
        }
        assert!(accepted > 10_000, "{accepted}");
    }
}
