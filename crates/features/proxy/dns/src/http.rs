//! Sends requests to a provider's API, and repeats those that hit a rate limit or a transient error.

use std::error::Error as _;
use std::time::Duration;

use reqwest::{Client, Method, StatusCode, Url};
use skep_web::RequestError;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc2822;
use tokio::time::Instant;

use crate::credentials::Credentials;

const RETRY_TIMEOUT: Duration = Duration::from_secs(90);
const MIN_RETRY_DELAY: Duration = Duration::from_millis(500);
const MAX_BODY_BYTES: usize = 1 << 20;
pub(crate) const UNEXPECTED: &str = "unexpected response from the API";

pub(crate) type Headers = Vec<(&'static str, String)>;

pub(crate) struct Endpoint {
    client: Client,
    base: String,
}

impl Endpoint {
    pub fn new(
        default_url: &str,
        credentials: &Credentials,
        client: Client,
    ) -> Result<Self, String> {
        let base = credentials.get("API_URL").unwrap_or(default_url);
        if !Url::parse(base).is_ok_and(|it| matches!(it.scheme(), "http" | "https")) {
            return Err("API_URL is not an http or https URL".to_owned());
        }
        let base = base.trim_end_matches('/').to_owned();
        Ok(Self { client, base })
    }

    pub fn url(&self, path: &str) -> Result<Url, String> {
        Url::parse(&format!("{}{path}", self.base)).map_err(|error| error.to_string())
    }

    /// Returns the last response if a rate limit lasts longer than [`RETRY_TIMEOUT`].
    pub async fn send(
        &self,
        method: Method,
        url: Url,
        headers: &Headers,
        body: &str,
    ) -> Result<(StatusCode, String), String> {
        let start = Instant::now();
        loop {
            let mut request = self.client.request(method.clone(), url.clone());
            for (name, value) in headers {
                request = request.header(*name, value.as_bytes());
            }
            let sent = skep_web::send(request.body(body.to_owned())).await;
            let mut response = sent.map_err(describe)?;
            let mut bytes = Vec::new();
            while let Some(chunk) = response.chunk().await.map_err(describe)? {
                bytes.extend(chunk);
                if bytes.len() > MAX_BODY_BYTES {
                    return Err("the response of the API is too large".to_owned());
                }
            }
            let text = String::from_utf8_lossy(&bytes).into_owned();
            // Without the header, each delay doubles the time spent.
            let delay = retry_after(&response).unwrap_or(start.elapsed());
            let time_left = RETRY_TIMEOUT.saturating_sub(start.elapsed());
            if !is_transient(&method, response.status(), &text) || delay >= time_left {
                return Ok((response.status(), text));
            }
            tokio::time::sleep(delay.max(MIN_RETRY_DELAY)).await;
        }
    }
}

/// Hetzner answers 409 or 423 while another action runs. Route 53 reports its rate limit with 400.
fn is_transient(method: &Method, status: StatusCode, body: &str) -> bool {
    match status.as_u16() {
        429 => true,
        409 => body.contains("\"conflict\""),
        423 => body.contains("\"locked\""),
        502..=504 => method == Method::GET,
        400 => body.contains(">Throttling") || body.contains(">PriorRequestNotComplete<"),
        _ => false,
    }
}

fn retry_after(response: &reqwest::Response) -> Option<Duration> {
    let text = response.headers().get("retry-after")?.to_str().ok()?;
    if let Ok(seconds) = text.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let date = OffsetDateTime::parse(text, &Rfc2822).ok()?;
    (date - OffsetDateTime::now_utc()).try_into().ok()
}

/// Leaves out the URL, which can contain a password.
fn describe(error: impl Into<RequestError>) -> String {
    let error: RequestError = error.into();
    match std::iter::successors(error.source(), |&it| it.source()).last() {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    }
}
