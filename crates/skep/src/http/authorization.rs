//! Passes requests and their responses to authorisation plugins, in the configured order. If a plugin cannot be asked,
//! the request is refused.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::{HeaderMap, Request, StatusCode, Uri, header};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Body as _;
use skep_objects::ErrorKind;
use skep_plugin::authorization::{Denial, Exchange, ask};

use super::Api;
use super::call::{self, Response};
use super::error::{ApiError, Result};
use super::socket::ClientSocket;
use super::upload::Upload;

/// Larger texts are refused: a plugin that saw only a part could be deceived.
const MAX_BODY_BYTES: usize = 4 << 20;
/// Credentials, which plugins must not see.
const SECRET_HEADERS: [&str; 4] = [
    "authorization",
    "x-registry-config",
    "x-registry-auth",
    skep_backup::api::CREDENTIALS_HEADER,
];

/// A request that plugins have allowed.
#[derive(Debug)]
pub(super) struct Allowed {
    plugins: Vec<String>,
    exchange: Exchange,
    has_credentials: bool,
}

/// Asks whether a request is allowed; nothing if there are no plugins to ask. `path` is the request's without its version.
pub(super) async fn allow(
    api: &Api,
    path: &str,
    request: Request<Upload>,
) -> Result<(Request<Upload>, Option<Allowed>)> {
    let mut plugins = api.facts.config().authorization_plugins.clone();
    let mut seen = std::collections::BTreeSet::new();
    plugins.retain(|name| seen.insert(name.clone()));
    if plugins.is_empty() {
        return Ok((request, None));
    }
    let has_credentials = has_credentials(path);
    let (head, mut body) = request.into_parts();
    let user = head.extensions.get::<ClientSocket>();
    let user = user.and_then(ClientSocket::user).unwrap_or_default();
    let mut exchange = Exchange {
        user_method: if user.is_empty() { "" } else { "TLS" }.to_owned(),
        user: user.to_owned(),
        request_method: head.method.to_string(),
        request_uri: target(&head.uri),
        request_headers: flattened(&head.headers),
        ..Exchange::default()
    };
    if !has_credentials && !takes_archive(&head.method, path) && is_text(&head.headers) {
        let read = Limited::new(&mut body, MAX_BODY_BYTES).collect().await;
        let read = read.map_err(|error| {
            ApiError::invalid(format!(
                "read request body for authorization plugins, at most {MAX_BODY_BYTES} bytes: {error}"
            ))
        })?;
        let read = read.to_bytes();
        exchange.request_body = BASE64_STANDARD.encode(&read);
        body = Upload::read_before(read);
    }
    let asked = ask(api.engine.plugins(), &plugins, &exchange).await;
    asked.map_err(refused)?;
    let allowed = Allowed {
        plugins,
        exchange,
        has_credentials,
    };
    Ok((Request::from_parts(head, body), Some(allowed)))
}

impl Allowed {
    /// Asks whether the client may have an answer. Streams are not shown, as with Docker.
    pub(super) async fn answer(mut self, api: &Api, response: Response) -> Result<Response> {
        let is_whole = response.body().size_hint().exact().is_some();
        if !is_whole || response.status() == StatusCode::SWITCHING_PROTOCOLS {
            return Ok(response);
        }
        let (head, body) = response.into_parts();
        let broken = |error| ApiError::internal(format!("read the response: {error}"));
        let body = body.collect().await.map_err(broken)?.to_bytes();
        self.exchange.response_status_code = Some(head.status.as_u16());
        self.exchange.response_headers = flattened(&head.headers);
        if !self.has_credentials && is_text(&head.headers) {
            self.exchange.response_body = BASE64_STANDARD.encode(&body);
        }
        let asked = ask(api.engine.plugins(), &self.plugins, &self.exchange).await;
        // A refusal of the daemon's own stays.
        if let Err(denial) = asked
            && !head.status.is_client_error()
            && !head.status.is_server_error()
        {
            return Err(refused(denial));
        }
        Ok(Response::from_parts(head, call::body_of(body)))
    }
}

fn refused(denial: Denial) -> ApiError {
    let kind = match denial {
        Denial::Denied { .. } => ErrorKind::NotAllowed,
        Denial::Failed { .. } => ErrorKind::Internal,
    };
    tracing::warn!(error = %denial, "authorization plugin denied a request");
    ApiError::new(kind, denial.to_string())
}

/// Whether the bodies have a password for a registry, which plugins do not see: at a login, here or on another node.
/// The path's end alone does not tell, since a volume may have the name `auth`.
fn has_credentials(path: &str) -> bool {
    let path = plain_path(path);
    path == "/auth" || (path.starts_with("/nodes/") && path.ends_with("/engine/auth"))
}

/// Whether the route reads its body as an archive. Docker's client declares some of those as text.
fn takes_archive(method: &http::Method, path: &str) -> bool {
    let path = plain_path(path);
    match method.as_str() {
        "PUT" => path.starts_with("/containers/") && path.ends_with("/archive"),
        "POST" => ["/images/create", "/images/load"].contains(&path.as_str()),
        _ => false,
    }
}

/// Whether plugins can read a body. What routes read as JSON has to say that it is.
fn is_text(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let kind = kind.split(';').next().unwrap_or_default().trim();
    let kind = kind.to_ascii_lowercase();
    kind.starts_with("text/") || kind == "application/json"
}

/// Path and query. HTTP/2 and proxies name the host as well, which plugins do not expect.
fn target(uri: &Uri) -> String {
    let path = plain_path(uri.path());
    match uri.query() {
        Some(query) => format!("{path}?{query}"),
        None => path,
    }
}

/// A path in the one spelling that plugins compare with. Routes also take `//containers/%6Ason/`.
fn plain_path(path: &str) -> String {
    let segments = path.split('/').filter(|segment| !segment.is_empty());
    let plain: Vec<String> = segments.map(without_needless_escapes).collect();
    format!("/{}", plain.join("/"))
}

/// `%6Ason` as `json`. Escapes that have a meaning stay, such as that of a slash.
fn without_needless_escapes(segment: &str) -> String {
    let mut parts = segment.split('%');
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (hex, rest) = part.split_at_checked(2).unwrap_or(("", part));
        match u8::from_str_radix(hex, 16).map(char::from) {
            Ok(letter) if letter.is_ascii_alphanumeric() || "-._~".contains(letter) => {
                plain.push(letter);
                plain.push_str(rest);
            }
            _ => {
                plain.push('%');
                plain.push_str(part);
            }
        }
    }
    plain
}

/// The last value of each header, by its name as Go writes it.
fn flattened(headers: &HeaderMap) -> BTreeMap<String, String> {
    let shown = headers
        .iter()
        .filter(|(name, _)| !SECRET_HEADERS.contains(&name.as_str()));
    let text = |value: &http::HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
    shown
        .map(|(name, value)| (title_case(name.as_str()), text(value)))
        .collect()
}

/// `content-type` as `Content-Type`.
fn title_case(name: &str) -> String {
    let words = name.split('-').map(|word| {
        let (first, rest) = word.split_at(word.len().min(1));
        first.to_ascii_uppercase() + rest
    });
    words.collect::<Vec<_>>().join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plugins_see_texts_and_no_credentials() {
        let mut headers = HeaderMap::new();
        let json = "application/json; charset=utf-8".parse().unwrap();
        headers.insert(header::CONTENT_TYPE, json);
        headers.insert("x-registry-auth", "secret".parse().unwrap());
        assert!(is_text(&headers));
        let names: Vec<String> = flattened(&headers).into_keys().collect();
        assert_eq!(names, ["Content-Type"]);
        headers.insert(header::CONTENT_TYPE, "application/x-tar".parse().unwrap());
        assert!(!is_text(&headers));
        for (path, expected) in [
            ("/auth", true),
            ("/%61uth/", true),
            ("/nodes/n1/engine/auth", true),
            ("/volumes/auth", false),
        ] {
            assert_eq!(has_credentials(path), expected, "{path}");
        }
    }

    #[test]
    fn a_request_has_one_spelling_for_plugins() {
        for (given, expected) in [
            (
                "/v1.50/images/a%2Fb/json?x=%41",
                "/v1.50/images/a%2Fb/json?x=%41",
            ),
            ("http://host/v1.50/info", "/v1.50/info"),
            ("/v1.50//containers/%6Ason/", "/v1.50/containers/json"),
            ("/volumes/100%25%", "/volumes/100%25%"),
        ] {
            assert_eq!(target(&given.parse().unwrap()), expected, "{given}");
        }
    }
}
