//! Errors of registries, in the words of Docker's messages.

use std::time::Duration;

use http::{HeaderMap, StatusCode, header};
use serde::Deserialize;
use serde_json::Value;
use skep_objects::reference::Reference;
use time::OffsetDateTime;
use time::format_description::well_known::{Rfc2822, Rfc3339};

use super::challenge::complaint;
use super::web::Answer;
use crate::ImageError;

/// So much of a page that is no message is reported.
const MAX_PAGE_CHARS: usize = 500;

/// A refused request, by a registry or by the server that issues its tokens.
#[derive(Debug, Clone)]
pub(crate) struct Refusal {
    pub status: StatusCode,
    /// `MANIFEST_UNKNOWN` and the like.
    code: String,
    message: String,
    /// When to come back, if the registry says so.
    after: Option<Duration>,
}

#[derive(Deserialize)]
struct Body {
    #[serde(default)]
    errors: Vec<Error>,
    /// An older form of the message.
    #[serde(default)]
    details: Value,
}

#[derive(Deserialize)]
struct Error {
    #[serde(default)]
    code: Value,
    #[serde(default)]
    message: Value,
}

impl Refusal {
    pub fn of(answer: &Answer) -> Self {
        let (code, message) = code_and_message(answer);
        let message = match (message.trim(), code.as_str()) {
            ("", code) => default_message(code).to_owned(),
            (message, _) => message.to_owned(),
        };
        Self {
            status: answer.status,
            code,
            message,
            after: wait(&answer.headers, OffsetDateTime::now_utc()),
        }
    }

    /// Whether another attempt may succeed, after a server error or too many requests.
    fn passes(&self) -> bool {
        self.status.is_server_error()
            || matches!(
                self.status,
                StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT
            )
    }

    /// `denied: requested access to the resource is denied`.
    pub fn text(&self) -> String {
        if self.status.is_server_error() {
            return format!("received unexpected HTTP status: {}", self.status);
        }
        let code = self.code.to_lowercase().replace('_', " ");
        let mut text = format!("{code}: {}", self.message);
        if self.status == StatusCode::TOO_MANY_REQUESTS
            && let Some(after) = self.after
            && let Some(at) = OffsetDateTime::now_utc().checked_add(seconds_of(after))
            && let Ok(at) = at.truncate_to_second().format(&Rfc3339)
        {
            text += &format!(" (the limit is reset at {at})");
        }
        text
    }

    /// The error for a client that pulls `reference`.
    pub fn of_pull(&self, reference: &Reference) -> ImageError {
        let name = reference.familiar_name();
        let text = self.text();
        match self.code.as_str() {
            "DENIED" => ImageError::NotInRegistry(format!(
                "pull access denied for {name}, repository does not exist or may require 'docker login': {text}"
            )),
            "MANIFEST_UNKNOWN" => ImageError::NotInRegistry(format!(
                "manifest for {} not found: {text}",
                reference.familiar()
            )),
            "NAME_UNKNOWN" => {
                ImageError::NotInRegistry(format!("repository {name} not found: {text}"))
            }
            _ => self.plain(text),
        }
    }

    pub fn of_push(&self) -> ImageError {
        self.plain(self.text())
    }

    /// The same where the server of tokens refuses what a request to the registry needs.
    pub fn to(&self, request: &str) -> ImageError {
        self.plain(format!("{request}: {}", self.text()))
    }

    fn plain(&self, text: String) -> ImageError {
        match self.passes() {
            true => ImageError::Busy {
                text,
                after: self.after,
            },
            false => ImageError::Registry(text),
        }
    }
}

/// Code and message. An insufficient-token error is more informative than the response body.
fn code_and_message(answer: &Answer) -> (String, String) {
    match complaint(&answer.headers) {
        Some((error, why)) if error == "insufficient_scope" => {
            return ("DENIED".to_owned(), why.unwrap_or_default());
        }
        Some((error, why)) if error == "invalid_token" => {
            return ("UNAUTHORIZED".to_owned(), why.unwrap_or_default());
        }
        _ => {}
    }
    let by_status = match answer.status {
        StatusCode::UNAUTHORIZED => "UNAUTHORIZED",
        StatusCode::FORBIDDEN => "DENIED",
        StatusCode::TOO_MANY_REQUESTS => "TOOMANYREQUESTS",
        _ => "UNKNOWN",
    };
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let Ok(body) = serde_json::from_slice::<Body>(&answer.body) else {
        let page = String::from_utf8_lossy(&answer.body);
        let page = page.chars().take(MAX_PAGE_CHARS).collect();
        return (by_status.to_owned(), page);
    };
    match body.errors.first() {
        Some(error) if error.code.is_string() => (text(&error.code), text(&error.message)),
        Some(error) => (by_status.to_owned(), text(&error.message)),
        None => (by_status.to_owned(), text(&body.details)),
    }
}

fn seconds_of(wait: Duration) -> time::Duration {
    wait.try_into().unwrap_or(time::Duration::MAX)
}

fn default_message(code: &str) -> &'static str {
    match code {
        "UNAUTHORIZED" => "authentication required",
        "DENIED" => "requested access to the resource is denied",
        "TOOMANYREQUESTS" => "too many requests",
        "MANIFEST_UNKNOWN" => "manifest unknown",
        "NAME_UNKNOWN" => "repository name not known to registry",
        _ => "unknown error",
    }
}

/// How long to wait before the next request: `Retry-After` in seconds or as a time, or the time at
/// which a rate limit resets, as Docker Hub and others report it.
fn wait(headers: &HeaderMap, now: OffsetDateTime) -> Option<Duration> {
    let text = |name: &str| headers.get(name)?.to_str().ok().map(str::trim);
    let number = |name: &str| text(name)?.parse::<i64>().ok();
    let until = |at: OffsetDateTime| Duration::try_from(at - now).unwrap_or_default();
    let unix = |name: &str| OffsetDateTime::from_unix_timestamp(number(name)?).ok();
    let seconds = |name: &str| u64::try_from(number(name)?).ok().map(Duration::from_secs);
    let date = || {
        let text = text(header::RETRY_AFTER.as_str())?;
        OffsetDateTime::parse(text, &Rfc2822).ok()
    };
    seconds(header::RETRY_AFTER.as_str())
        .or_else(|| date().map(until))
        .or_else(|| unix("x-retry-after").map(until))
        .or_else(|| seconds("ratelimit-reset"))
        .or_else(|| unix("x-ratelimit-reset").map(until))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(status: u16, headers: &[(&'static str, &str)], body: &str) -> Answer {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(*name, value.parse().unwrap());
        }
        Answer {
            status: StatusCode::from_u16(status).unwrap(),
            headers: map,
            body: body.to_owned().into(),
        }
    }

    #[test]
    fn refusals_are_reported_in_docker_s_words() {
        let reference = Reference::parse("a/b:1").unwrap();
        let check = |status, headers: &[_], body: &str, expect: &str| {
            let refusal = Refusal::of(&answer(status, headers, body));
            assert_eq!(refusal.of_pull(&reference).to_string(), expect);
        };
        let error = |code: &str, message: &str| {
            format!(r#"{{"errors":[{{"code":"{code}","message":"{message}","detail":{{}}}}]}}"#)
        };
        check(
            404,
            &[],
            &error("MANIFEST_UNKNOWN", "manifest unknown"),
            "manifest for a/b:1 not found: manifest unknown: manifest unknown",
        );
        check(
            404,
            &[],
            &error("NAME_UNKNOWN", "no such repository"),
            "repository a/b not found: name unknown: no such repository",
        );
        let scope = r#"Bearer realm="r",error="insufficient_scope""#;
        check(
            401,
            &[("www-authenticate", scope)],
            &error("UNAUTHORIZED", "authentication required"),
            "pull access denied for a/b, repository does not exist or may require 'docker login': \
             denied: requested access to the resource is denied",
        );
        check(401, &[], "", "unauthorized: authentication required");
        check(
            403,
            &[],
            "",
            "pull access denied for a/b, repository does not exist or may require 'docker login': \
             denied: requested access to the resource is denied",
        );
        check(
            429,
            &[],
            &error("TOOMANYREQUESTS", "You have reached your pull rate limit."),
            "toomanyrequests: You have reached your pull rate limit.",
        );
        check(
            503,
            &[],
            "<html>",
            "received unexpected HTTP status: 503 Service Unavailable",
        );
    }

    #[test]
    fn a_limit_s_end_is_reported() {
        let refusal = Refusal::of(&answer(429, &[("retry-after", "90")], "slow down"));
        let text = refusal.text();
        let told = text.strip_prefix("toomanyrequests: slow down (the limit is reset at ");
        assert!(told.is_some_and(|at| at.ends_with("Z)")), "{text}");
    }

    #[test]
    fn waits_come_in_several_forms() {
        let now = OffsetDateTime::from_unix_timestamp(1_445_412_400).unwrap();
        for (name, value, seconds) in [
            ("retry-after", "7", 7),
            ("retry-after", "Wed, 21 Oct 2015 07:28:00 GMT", 80),
            ("x-retry-after", "1445412430", 30),
            ("ratelimit-reset", "5", 5),
            ("x-ratelimit-reset", "1445412000", 0),
        ] {
            let found = wait(&answer(429, &[(name, value)], "").headers, now);
            assert_eq!(found, Some(Duration::from_secs(seconds)), "{name}");
        }
        assert_eq!(wait(&HeaderMap::new(), now), None);
    }
}
