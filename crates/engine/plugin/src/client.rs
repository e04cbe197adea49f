//! Calls the methods of one plugin, each with a deadline.

use std::time::Duration;

use reqwest::Response;
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use serde::Deserialize;
use skep_async::Backoff;
use skep_objects::api::decode::from_json;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::address::Address;
use crate::error::{Failure, PluginError};

/// How long an ordinary call may take.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// How long a call may take that makes or mounts something.
pub const LONG_TIMEOUT: Duration = Duration::from_secs(120);
/// The version of the protocol.
const MEDIA_TYPE: &str = "application/vnd.docker.plugins.v1.2+json";
/// No answer is larger, but one that is read as a stream.
const MAX_ANSWER_BYTES: usize = 8 << 20;
/// Of a text that a server sends in place of an answer.
const MAX_REASON_CHARS: usize = 1024;

/// A client for one plugin. Each call has its own connection: many plugins close theirs without notice.
#[derive(Debug)]
pub(crate) struct Client {
    plugin: String,
    http: reqwest::Client,
    base: String,
    /// How long it is tried to connect.
    start_timeout: Duration,
}

/// Where answers tell what went wrong: most in `Err`, those about addresses in `Error`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Refusal {
    err: String,
    error: String,
}

impl Client {
    pub(crate) fn new(
        plugin: &str,
        address: &Address,
        start_timeout: Duration,
    ) -> Result<Self, PluginError> {
        let bad = |reason: String| PluginError::Definition {
            plugin: plugin.to_owned(),
            path: address.base(),
            reason,
        };
        let mut http = skep_web::builder()
            .tls_backend_preconfigured(address.tls().map_err(bad)?)
            .pool_max_idle_per_host(0)
            .no_proxy();
        if let Address::Unix(path) = address {
            http = http.unix_socket(path.as_path());
        }
        Ok(Self {
            plugin: plugin.to_owned(),
            http: http.build().map_err(|error| bad(innermost(&error)))?,
            base: address.base(),
            start_timeout,
        })
    }

    /// Calls a method and returns its response, unless that is an error.
    pub(crate) async fn call(
        &self,
        method: &str,
        body: Vec<u8>,
        limit: Duration,
    ) -> Result<Vec<u8>, PluginError> {
        let over = Instant::now() + limit;
        let mut response = self.send(method, body, limit).await?;
        let over = over.max(Instant::now() + MIN_LEFT);
        let mut answer = Vec::new();
        loop {
            let part = timeout_at(over, response.chunk()).await;
            let part = part.map_err(|_| self.late(method, limit))?;
            match part.map_err(|error| self.silent(method, innermost(&error)))? {
                Some(part) => answer.extend_from_slice(&part),
                None => break,
            }
            if answer.len() > MAX_ANSWER_BYTES {
                let reason = format!("the response is larger than {MAX_ANSWER_BYTES} bytes");
                return Err(self.silent(method, reason));
            }
        }
        if answer.iter().all(u8::is_ascii_whitespace) {
            answer = b"{}".to_vec();
        }
        match refusal(&answer) {
            Some(reason) => Err(self.failed(method, reason, Failure::Refused)),
            None => Ok(answer),
        }
    }

    /// Calls a method, and returns its answer as soon as it begins. The caller reads the rest, and bounds it.
    pub(crate) async fn send(
        &self,
        method: &str,
        body: Vec<u8>,
        limit: Duration,
    ) -> Result<Response, PluginError> {
        let give_up = Instant::now() + self.start_timeout.min(limit);
        let mut backoff = Backoff::polling(Duration::from_millis(100), Duration::from_secs(4));
        loop {
            let request = self.http.post(format!("{}{method}", self.base));
            let request = request
                .header(ACCEPT, MEDIA_TYPE)
                .header(CONTENT_TYPE, MEDIA_TYPE)
                .body(body.clone());
            let sent = timeout(limit, request.send()).await;
            let error = match sent.map_err(|_| self.late(method, limit))? {
                Ok(response) if response.status().is_success() => return Ok(response),
                Ok(response) => return Err(self.refused(method, response, limit).await),
                Err(error) => error,
            };
            let delay = backoff.next_delay();
            // Only a request that never reached the plugin is retried.
            if !error.is_connect() || Instant::now() + delay >= give_up {
                return Err(self.silent(method, innermost(&error)));
            }
            tracing::debug!(plugin = %self.plugin, %error, ?delay, "plugin cannot be reached, retrying");
            sleep(delay).await;
        }
    }

    async fn refused(&self, method: &str, mut response: Response, limit: Duration) -> PluginError {
        let status = response.status();
        let over = Instant::now() + limit;
        let mut text = Vec::new();
        while let Ok(Ok(Some(part))) = timeout_at(over, response.chunk()).await
            && text.len() < MAX_ANSWER_BYTES
        {
            text.extend_from_slice(&part);
        }
        let reason = refusal(&text).unwrap_or_else(|| {
            let text = String::from_utf8_lossy(&text);
            text.trim().chars().take(MAX_REASON_CHARS).collect()
        });
        let reason = match reason.is_empty() {
            true => format!("HTTP status {status}"),
            false => reason,
        };
        let failure = match status.as_u16() {
            404 | 405 | 501 => Failure::Unknown,
            _ => Failure::Refused,
        };
        self.failed(method, reason, failure)
    }

    fn late(&self, method: &str, limit: Duration) -> PluginError {
        self.silent(method, format!("no response within {} s", limit.as_secs()))
    }

    pub(crate) fn silent(&self, method: &str, reason: String) -> PluginError {
        self.failed(method, reason, Failure::Silent)
    }

    fn failed(&self, method: &str, reason: String, failure: Failure) -> PluginError {
        PluginError::Call {
            plugin: self.plugin.clone(),
            method: method.to_owned(),
            reason,
            failure,
        }
    }
}

/// What is left for the end of an answer whose beginning took all the time.
const MIN_LEFT: Duration = Duration::from_millis(100);

/// An answer up to the end of its first JSON value. Go's decoder reads no further, and plugins rely on that.
pub(crate) fn first_value(answer: &[u8]) -> &[u8] {
    let mut values =
        serde_json::Deserializer::from_slice(answer).into_iter::<serde::de::IgnoredAny>();
    match values.next() {
        Some(Ok(_)) => &answer[..values.byte_offset()],
        _ => answer,
    }
}

/// What went wrong, if the answer says so.
fn refusal(answer: &[u8]) -> Option<String> {
    let Refusal { err, error } = from_json(first_value(answer)).unwrap_or_default();
    [err, error].into_iter().find(|reason| !reason.is_empty())
}

/// The root cause, which is the most informative.
pub(crate) fn innermost(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    cause.to_string()
}
