//! Describes failed connections in the words of Docker's messages, which users search for.

use http::Method;
use reqwest::Url;

use crate::ImageError;

/// The server did not answer in time.
pub(super) const TIMEOUT_TEXT: &str =
    "context deadline exceeded (Client.Timeout exceeded while awaiting headers)";
const UNTRUSTED_PREFIX: &str = "tls: failed to verify certificate: x509: ";

/// The error of a request without an answer: `Get "https://…": why`.
pub(super) fn failed(method: &Method, url: &Url) -> impl Fn(&str) -> ImageError + use<> {
    let (request, url) = (quoted(method, url.as_str()), url.clone());
    move |why| ImageError::Unreachable(format!("{request}: {}", docker_text(&url, why)))
}

/// `Get "https://…"`.
pub(super) fn quoted(method: &Method, url: &str) -> String {
    let (first, rest) = method.as_str().split_at(1);
    format!("{first}{} {url:?}", rest.to_lowercase())
}

/// The root cause, which is the most informative.
pub(super) fn innermost(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    cause.to_string()
}

fn docker_text(url: &Url, why: &str) -> String {
    if let Some(why) = why.strip_prefix("invalid peer certificate: ") {
        return format!("{UNTRUSTED_PREFIX}{}", certificate_text(why));
    }
    match why {
        "received corrupt message of type InvalidContentType" => {
            "http: server gave HTTP response to HTTPS client".to_owned()
        }
        "deadline has elapsed" | "operation timed out" => TIMEOUT_TEXT.to_owned(),
        _ => match why.strip_prefix("received fatal alert: ") {
            Some(alert) => format!("remote error: tls: {}", alert_text(alert)),
            None => dial_text(url, why),
        },
    }
}

fn certificate_text(why: &str) -> String {
    if why == "UnknownIssuer" || why.contains("CaUsedAsEndEntity") {
        return "certificate signed by unknown authority".to_owned();
    }
    if why == "Expired" || why.contains("expired: ") || why.contains("not valid yet: ") {
        return "certificate has expired or is not yet valid".to_owned();
    }
    why.to_owned()
}

/// `BadCertificate` as `bad certificate`.
fn alert_text(name: &str) -> String {
    let mut text = String::new();
    for (at, letter) in name.chars().enumerate() {
        if letter.is_uppercase() && at > 0 {
            text.push(' ');
        }
        text.extend(letter.to_lowercase());
    }
    text
}

/// The system's error for a failed connection, which does not include the address.
fn dial_text(url: &Url, why: &str) -> String {
    let host = url.host_str().unwrap_or_default();
    if let Some(why) = why.strip_prefix("failed to lookup address information: ") {
        let why = match why {
            "Name or service not known" | "No address associated with hostname" => "no such host",
            other => other,
        };
        return format!("dial tcp: lookup {host}: {why}");
    }
    let Some((text, _)) = why.split_once(" (os error ") else {
        return why.to_owned();
    };
    let port = url.port_or_known_default().unwrap_or_default();
    format!("dial tcp {host}:{port}: connect: {}", text.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_reported_as_docker_tells_them() {
        let check = |url: &str, why: &str, expect: &str| {
            assert_eq!(docker_text(&Url::parse(url).unwrap(), why), expect);
        };
        let refused = "Connection refused (os error 111)";
        check(
            "http://127.0.0.1:1/v2/",
            refused,
            "dial tcp 127.0.0.1:1: connect: connection refused",
        );
        check(
            "https://hub.example/v2/",
            refused,
            "dial tcp hub.example:443: connect: connection refused",
        );
        check(
            "https://hub.example:5000/v2/",
            "failed to lookup address information: Name or service not known",
            "dial tcp: lookup hub.example: no such host",
        );
        check(
            "https://hub.example/",
            "invalid peer certificate: UnknownIssuer",
            "tls: failed to verify certificate: x509: certificate signed by unknown authority",
        );
        check(
            "https://hub.example/",
            "received fatal alert: CertificateRequired",
            "remote error: tls: certificate required",
        );
        check(
            "https://hub.example/",
            "received corrupt message of type InvalidContentType",
            "http: server gave HTTP response to HTTPS client",
        );
    }
}
