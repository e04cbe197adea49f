//! The HTTP client for the CA and the DNS provider.

use std::pin::Pin;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use skep_web::RequestError;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc2822;

use crate::stored::now;

/// CAs answer within seconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The daemon's `proxies`, or why they are invalid.
pub type HttpProxy = Result<reqwest::Proxy, String>;

/// The CA's server certificate is verified against the system's roots.
#[derive(Clone)]
pub(super) struct Web {
    pub client: reqwest::Client,
    /// The time that the last refusal has named in `Retry-After`, or 0.
    retry_at: Arc<AtomicI64>,
}

impl Web {
    pub fn new(proxy: Option<&HttpProxy>) -> Result<Self, String> {
        let mut roots = rustls::RootCertStore::empty();
        let found = rustls_native_certs::load_native_certs();
        roots.add_parsable_certificates(found.certs);
        let crypto = Arc::new(skep_tls::provider());
        let tls = rustls::ClientConfig::builder_with_provider(crypto)
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let mut builder = skep_web::builder();
        if let Some(proxy) = proxy {
            builder = builder.proxy(proxy.clone()?);
        }
        let client = builder
            .user_agent("skep")
            .tls_backend_preconfigured(tls)
            .timeout(REQUEST_TIMEOUT)
            .build();
        client
            .map(|client| Self {
                client,
                retry_at: Arc::default(),
            })
            .map_err(|error| error.to_string())
    }

    /// For checks that send nothing. Shared, because loading the roots is slow.
    pub fn for_validation() -> Option<&'static Self> {
        static WEB: LazyLock<Option<Web>> = LazyLock::new(|| Web::new(None).ok());
        WEB.as_ref()
    }

    pub fn retry_at(&self) -> Option<i64> {
        Some(self.retry_at.load(Ordering::Relaxed)).filter(|it| *it != 0)
    }

    /// The JSON at a URL, and the time in its `Retry-After`.
    pub async fn get(&self, url: &str) -> Result<(serde_json::Value, Option<i64>), String> {
        let answer = skep_web::send(self.client.get(url)).await;
        let answer = answer.map_err(|error| cause(&error))?;
        let answer = answer.error_for_status().map_err(|error| cause(&error))?;
        let retry_at = retry_at(answer.headers());
        let content = answer.bytes().await.map_err(|error| cause(&error))?;
        Ok((
            serde_json::from_slice(&content).map_err(|error| error.to_string())?,
            retry_at,
        ))
    }
}

impl HttpClient for Web {
    fn request(
        &self,
        request: http::Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let Self {
            client,
            retry_at: noted,
        } = self.clone();
        Box::pin(async move {
            let other = |error: RequestError| Error::Other(cause(&error).into());
            let (parts, body) = request.into_parts();
            let Ok(content) = body.collect().await;
            let asked = client
                .request(parts.method, parts.uri.to_string())
                .headers(parts.headers)
                .body(content.to_bytes());
            let answer = skep_web::send(asked).await.map_err(other)?;
            if let (429 | 503, Some(at)) = (answer.status().as_u16(), retry_at(answer.headers())) {
                noted.store(at, Ordering::Relaxed);
            }
            let mut response = http::Response::new(());
            *response.status_mut() = answer.status();
            *response.headers_mut() = answer.headers().clone();
            let content = answer.bytes().await.map_err(|error| other(error.into()))?;
            Ok(BytesResponse {
                parts: response.into_parts().0,
                body: Box::new(content),
            })
        })
    }
}

/// The outer errors only say that a request has failed.
fn cause(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |&error| error.source());
    causes.last().map(ToString::to_string).unwrap_or_default()
}

/// `Retry-After` is a number of seconds or a date (RFC 9110, 10.2.3).
fn retry_at(headers: &http::HeaderMap) -> Option<i64> {
    let value = headers.get(http::header::RETRY_AFTER)?.to_str().ok()?;
    let date = || {
        OffsetDateTime::parse(value, &Rfc2822)
            .ok()
            .map(OffsetDateTime::unix_timestamp)
    };
    value
        .parse::<u32>()
        .ok()
        .map(|seconds| now() + i64::from(seconds))
        .or_else(date)
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[tokio::test]
    async fn requests_go_through_the_daemons_proxy() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let proxy = reqwest::Proxy::all(format!("http://{address}")).unwrap();
        let web = Web::new(Some(&Ok(proxy))).unwrap();
        let (url, mut method) = (format!("https://{address}/"), [0; 7]);
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.read_exact(&mut method).await.unwrap();
        };
        let _ = tokio::join!(web.get(&url), serve);
        assert_eq!(&method, b"CONNECT");
    }
}
