//! Stores a repository in a bucket of S3 or of an S3-compatible server.

mod answer;
mod sign;

use std::collections::HashSet;
use std::fmt;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{Method, StatusCode};
use md5::{Digest as _, Md5};
use parking_lot::Mutex;
use reqwest::{Client, Url};
use rusty_s3::UrlStyle;
use skep_backoff::Backoff;

use self::answer::{Listing, Refusal, bad_listing};
use self::sign::Keys;
use super::{FileKind, Store};
use crate::destination::{Bucket, Credentials};
use crate::error::{BackupError, Result};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// Long enough to transfer a pack over a slow connection.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// The number of retries for transient errors, which take a minute or two.
const TRIES: u32 = 8;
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
            Some(server) => server.trim_end_matches('/').to_owned(),
            None => format!("https://s3.{region}.amazonaws.com"),
        };
        let refuse =
            |why: &dyn ToString| BackupError::Destination(destination.to_owned(), why.to_string());
        let endpoint = Url::parse(&format!("{server}/")).map_err(|error| refuse(&error))?;
        let located = locate(&endpoint, &bucket.name, region).map_err(|why| refuse(&why))?;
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
        })
    }

    /// Sends a request, and retries until the response is final.
    fn send(&self, request: &Request<'_>) -> io::Result<Vec<u8>> {
        let mut backoff = Backoff::doubling(Duration::from_millis(200), MAX_PAUSE);
        loop {
            let answer = self.runtime.block_on(self.send_once(request));
            let failed = match answer {
                Ok((status, content)) if status.is_success() => return Ok(content),
                Ok((status, content)) => Refusal::read(status, &content),
                Err(why) => Refusal::unreachable(why),
            };
            if !failed.may_pass || backoff.attempts() + 1 >= TRIES {
                return Err(failed.into());
            }
            std::thread::sleep(backoff.next_delay());
        }
    }

    /// An error says why the request got no final response.
    async fn send_once(
        &self,
        request: &Request<'_>,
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
            builder = builder.body(request.content.to_vec());
        }
        let unreachable = |error: reqwest::Error| innermost(&error.without_url());
        let answer = builder.send().await.map_err(unreachable)?;
        let status = answer.status();
        let is_elsewhere = answer.headers().get("x-amz-bucket-region");
        if let Some(elsewhere) = is_elsewhere.and_then(|region| region.to_str().ok())
            && !status.is_success()
            && elsewhere != bucket.region()
        {
            let endpoint = endpoint_in(&self.endpoint, elsewhere)?;
            *self.bucket.lock() = locate(&endpoint, bucket.name(), elsewhere)?;
            return Err(format!("the bucket is in the region {elsewhere}"));
        }
        let content = answer.bytes().await.map_err(unreachable)?;
        Ok((status, content.into()))
    }

    fn path(&self, kind: FileKind, name: &str) -> String {
        format!("{}{}", self.prefix, kind.path(name))
    }
}

/// Amazon has a host for each region, and answers path-style requests at another one with 301. Other servers stay.
fn endpoint_in(endpoint: &Url, region: &str) -> std::result::Result<Url, String> {
    let is_label = |text: &str| {
        text.chars()
            .all(|it| it.is_ascii_alphanumeric() || it == '-')
    };
    let labels: Vec<&str> = endpoint.host_str().unwrap_or_default().split('.').collect();
    let service = match labels[..] {
        ["s3", "dualstack", _, "amazonaws", "com"] => "s3.dualstack",
        ["s3", "amazonaws", "com"] | ["s3", _, "amazonaws", "com"] => "s3",
        _ => return Ok(endpoint.clone()),
    };
    let mut moved = endpoint.clone();
    let host = format!("{service}.{region}.amazonaws.com");
    match is_label(region) && moved.set_host(Some(&host)).is_ok() {
        true => Ok(moved),
        false => Err(format!("the server names an invalid region: {region:?}")),
    }
}

fn locate(
    endpoint: &Url,
    name: &str,
    region: &str,
) -> std::result::Result<rusty_s3::Bucket, String> {
    let (name, region) = (name.to_owned(), region.to_owned());
    let bucket = rusty_s3::Bucket::new(endpoint.clone(), UrlStyle::Path, name, region);
    bucket.map_err(|error| format!("invalid endpoint: {error}"))
}

/// Uses the system's trusted CAs, and the proxies from the environment.
fn client() -> std::result::Result<Client, String> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let tls = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let client = Client::builder()
        .tls_backend_preconfigured(tls)
        .user_agent(concat!("skep/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_TIMEOUT)
        .timeout(REQUEST_TIMEOUT)
        .redirect(reqwest::redirect::Policy::none())
        .build();
    client.map_err(|error| innermost(&error))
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
            })?;
            let page = Listing::read(&page)?;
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
mod tests {
    use super::*;

    #[test]
    fn only_amazon_s_host_changes_with_the_region() {
        let host = |host: &str, region| {
            let moved = endpoint_in(&format!("https://{host}/").parse().unwrap(), region);
            moved.map(|url| url.host_str().unwrap().to_owned()).ok()
        };
        for amazon in ["s3.amazonaws.com", "s3.us-east-1.amazonaws.com"] {
            assert_eq!(
                host(amazon, "eu-west-1").unwrap(),
                "s3.eu-west-1.amazonaws.com"
            );
            assert_eq!(host(amazon, "example.com/"), None);
        }
        assert_eq!(
            host("s3.example.com", "eu-west-1").unwrap(),
            "s3.example.com"
        );
    }
}
