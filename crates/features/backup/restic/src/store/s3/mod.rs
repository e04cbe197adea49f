//! Stores a repository in a bucket of S3 or of an S3-compatible server.

mod answer;
mod endpoint;
mod retry;
mod sign;

use std::collections::HashSet;
use std::fmt;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{Method, StatusCode};
use md5::{Digest as _, Md5};
use parking_lot::Mutex;
use reqwest::{Client, Url};
use skep_async::Backoff;

use self::answer::{Listing, Refusal, bad_listing};
use self::endpoint::{endpoint_in, locate};
use self::retry::{Activity, Contact, SHORT_RETRY_TIMEOUT, STALL_TIMEOUT};
use self::sign::Keys;
use super::{FileKind, Store};
use crate::destination::{Bucket, Credentials};
use crate::error::{BackupError, Result};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// Long enough to transfer a pack over a slow connection.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15 * 60);
const MAX_PAUSE: Duration = Duration::from_secs(30);

pub(crate) struct S3 {
    runtime: tokio::runtime::Runtime,
    client: Client,
    /// The server, with a slash at its end.
    endpoint: Url,
    prefix: String,
    keys: Keys,
    /// Replaced when the server says that the bucket is in another region.
    bucket: Mutex<rusty_s3::Bucket>,
    /// Set when the server has refused a path-style request.
    is_virtual_host: AtomicBool,
    contact: Mutex<Contact>,
    stall_timeout: Duration,
    max_pause: Duration,
}

impl fmt::Debug for S3 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("S3")
            .field("address", &self.bucket.lock().base_url().as_str())
            .finish_non_exhaustive()
    }
}

struct Request<'a> {
    method: Method,
    /// Below the bucket.
    path: &'a str,
    query: &'a [(&'a str, &'a str)],
    part: Option<Range<u64>>,
    content: &'a [u8],
    /// The object must not exist yet.
    is_create: bool,
}

impl S3 {
    pub(crate) fn open(
        destination: &str,
        bucket: &Bucket,
        credentials: &Credentials,
    ) -> Result<Self> {
        let given = |names: &[&str]| names.iter().find_map(|name| credentials.get(name));
        let region = given(&["AWS_REGION", "AWS_DEFAULT_REGION"]).unwrap_or("us-east-1");
        let server = bucket.endpoint.as_deref();
        let server = server.or_else(|| given(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]));
        let server = match server {
            Some(server) => server.to_owned(),
            None => format!("https://s3.{region}.amazonaws.com"),
        };
        let refuse =
            |why: &dyn ToString| BackupError::Destination(destination.to_owned(), why.to_string());
        let endpoint = endpoint::parse(&server, &bucket.name).map_err(|error| refuse(&error))?;
        let located = locate(&endpoint, &bucket.name, region, false).map_err(|why| refuse(&why))?;
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build();
        Ok(Self {
            runtime: runtime.map_err(|error| refuse(&error))?,
            client: client().map_err(|why| refuse(&why))?,
            endpoint,
            prefix: match bucket.prefix.as_str() {
                "" => String::new(),
                prefix => format!("{prefix}/"),
            },
            keys: Keys::of(credentials)?,
            bucket: Mutex::new(located),
            is_virtual_host: AtomicBool::new(false),
            contact: Mutex::new(Contact::None),
            stall_timeout: STALL_TIMEOUT,
            max_pause: MAX_PAUSE,
        })
    }

    /// Sends a request, and retries until the response is final.
    fn send(&self, request: &Request<'_>) -> io::Result<Vec<u8>> {
        let mut backoff = Backoff::doubling(Duration::from_millis(200), self.max_pause);
        let mut first_failure = None;
        loop {
            // A slow connection may need longer to empty its buffers, which looks like a stall.
            let stall_timeout = self.stall_timeout * (backoff.attempts() + 1).min(5);
            let failed = match self.attempt(request, stall_timeout) {
                Err(failed) if failed.may_pass => failed,
                done => return Ok(done?),
            };
            let failing_for = first_failure.get_or_insert_with(Instant::now).elapsed();
            // Some servers always fail a conditional write, and the caller then writes without the condition.
            if request.is_create && failing_for > SHORT_RETRY_TIMEOUT {
                return Err(failed.into());
            }
            if failing_for > self.contact.lock().retry_timeout() {
                self.advance(Contact::GivenUp);
                return Err(failed.into());
            }
            std::thread::sleep(backoff.next_delay());
        }
    }

    fn advance(&self, to: Contact) {
        let mut contact = self.contact.lock();
        *contact = to.max(*contact);
    }

    fn attempt(
        &self,
        request: &Request<'_>,
        stall_timeout: Duration,
    ) -> std::result::Result<Vec<u8>, Refusal> {
        let was_path_style = !self.is_virtual_host.load(Ordering::Relaxed);
        let activity = Activity::default();
        let answer = activity.watch(stall_timeout, self.send_once(request, &activity));
        let (status, content) = self
            .runtime
            .block_on(answer)
            .map_err(Refusal::unreachable)?;
        if status.is_success() {
            self.advance(Contact::Answered);
            return Ok(content);
        }
        let mut refusal = Refusal::read(status, &content);
        if refusal.needs_virtual_host && was_path_style {
            let mut bucket = self.bucket.lock();
            if let Ok(moved) = locate(&self.endpoint, bucket.name(), bucket.region(), true) {
                *bucket = moved;
                self.is_virtual_host.store(true, Ordering::Relaxed);
                refusal.may_pass = true;
            }
        } else {
            self.advance(Contact::Answered);
        }
        Err(refusal)
    }

    /// An error says why the request got no final response.
    async fn send_once(
        &self,
        request: &Request<'_>,
        activity: &Activity,
    ) -> std::result::Result<(StatusCode, Vec<u8>), String> {
        let mut headers = Vec::new();
        // The signature does not cover the body, but it covers this digest, which the server checks.
        let digest = STANDARD.encode(Md5::digest(request.content));
        if request.method == Method::PUT {
            headers.push(("content-md5", digest.as_str()));
        }
        if request.is_create {
            headers.push(("if-none-match", "*"));
        }
        let bucket = self.bucket.lock().clone();
        let url = self.keys.sign(
            &bucket,
            &request.method,
            request.path,
            request.query,
            &headers,
        );
        let mut builder = self.client.request(request.method.clone(), url);
        for (name, value) in headers {
            builder = builder.header(name, value);
        }
        if let Some(part) = &request.part {
            let last = part.end.saturating_sub(1);
            builder = builder.header("range", format!("bytes={}-{last}", part.start));
        }
        if request.method == Method::PUT {
            builder = builder.header("content-length", request.content.len());
            builder = builder.body(activity.body(request.content));
        }
        let unreachable = |error: reqwest::Error| innermost(&error.without_url());
        let mut answer = builder.send().await.map_err(unreachable)?;
        let status = answer.status();
        let is_elsewhere = answer.headers().get("x-amz-bucket-region");
        if let Some(elsewhere) = is_elsewhere.and_then(|region| region.to_str().ok())
            && !status.is_success()
            && elsewhere != bucket.region()
        {
            let endpoint = endpoint_in(&self.endpoint, elsewhere)?;
            let is_virtual_host = self.is_virtual_host.load(Ordering::Relaxed);
            *self.bucket.lock() = locate(&endpoint, bucket.name(), elsewhere, is_virtual_host)?;
            return Err(format!("the bucket is in the region {elsewhere}"));
        }
        let mut content = Vec::new();
        while let Some(chunk) = answer.chunk().await.map_err(unreachable)? {
            activity.record();
            content.extend_from_slice(&chunk);
        }
        Ok((status, content))
    }

    fn path(&self, kind: FileKind, name: &str) -> String {
        format!("{}{}", self.prefix, kind.path(name))
    }
}

/// Uses the system's trusted CAs, and the proxies from the environment.
fn client() -> std::result::Result<Client, String> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    let provider = Arc::new(skep_tls::provider());
    let tls = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let client = skep_web::builder()
        .tls_backend_preconfigured(tls)
        .user_agent(concat!("skep/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_TIMEOUT)
        .timeout(REQUEST_TIMEOUT)
        .build();
    client.map_err(|error| innermost(&error))
}

/// A server that finds the bucket's name twice in a URL takes the second for an object.
fn explain_missing_listing(error: io::Error) -> io::Error {
    if error.kind() != io::ErrorKind::NotFound {
        return error;
    }
    io::Error::other(format!(
        "{error}: check that the endpoint names only the server, without a bucket or path"
    ))
}

/// The root cause, which is the most informative.
fn innermost(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    cause.to_string()
}

impl Store for S3 {
    /// A bucket has no folders.
    fn prepare(&self) -> io::Result<()> {
        Ok(())
    }

    fn list(&self, kind: FileKind) -> io::Result<Vec<(String, u64)>> {
        let prefix = format!("{}{}/", self.prefix, kind.folder());
        let (mut files, mut next) = (Vec::new(), None::<String>);
        let mut tokens = HashSet::new();
        loop {
            let mut query = vec![("list-type", "2"), ("prefix", prefix.as_str())];
            if let Some(next) = &next {
                query.push(("continuation-token", next));
            }
            let page = self.send(&Request {
                method: Method::GET,
                path: "",
                query: &query,
                part: None,
                content: &[],
                is_create: false,
            });
            let page = Listing::read(&page.map_err(explain_missing_listing)?)?;
            for (key, size) in page.files {
                if !key.starts_with(&prefix) {
                    return Err(bad_listing("it has keys of another prefix"));
                }
                let name = key.rsplit('/').next().unwrap_or_default();
                // Deeper keys may be those of another repository.
                if !name.is_empty() && key == self.path(kind, name) {
                    files.push((name.to_owned(), size));
                }
            }
            match page.next {
                Some(token) if tokens.insert(token.clone()) => next = Some(token),
                Some(_) => return Err(bad_listing("it repeats a page")),
                None => return Ok(files),
            }
        }
    }

    fn read(&self, kind: FileKind, name: &str, part: Option<Range<u64>>) -> io::Result<Vec<u8>> {
        self.send(&Request {
            method: Method::GET,
            path: &self.path(kind, name),
            query: &[],
            part,
            content: &[],
            is_create: false,
        })
    }

    fn write(&self, kind: FileKind, name: &str, content: &[u8]) -> io::Result<()> {
        let written = self.send(&Request {
            method: Method::PUT,
            path: &self.path(kind, name),
            query: &[],
            part: None,
            content,
            is_create: false,
        });
        written.map(drop)
    }

    fn create_config(&self, content: &[u8]) -> io::Result<()> {
        let written = self.send(&Request {
            method: Method::PUT,
            path: &self.path(FileKind::Config, ""),
            query: &[],
            part: None,
            content,
            is_create: true,
        });
        written.map(drop)
    }

    fn remove(&self, kind: FileKind, name: &str) -> io::Result<()> {
        let removed = self.send(&Request {
            method: Method::DELETE,
            path: &self.path(kind, name),
            query: &[],
            part: None,
            content: &[],
            is_create: false,
        });
        removed.map(drop)
    }
}

/// For the fuzzer.
pub(super) fn read_listing(bytes: &[u8]) {
    let _ = Listing::read(bytes);
}

#[cfg(test)]
mod tests;
