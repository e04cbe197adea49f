//! The HTTP client for the CA and the DNS provider.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};

/// CAs answer within seconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The CA's server certificate is verified against the system's roots.
pub(super) struct Web(reqwest::Client);

impl Web {
    pub fn new() -> Result<Self, String> {
        let mut roots = rustls::RootCertStore::empty();
        let found = rustls_native_certs::load_native_certs();
        roots.add_parsable_certificates(found.certs);
        let crypto = Arc::new(rustls::crypto::ring::default_provider());
        let tls = rustls::ClientConfig::builder_with_provider(crypto)
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let client = reqwest::Client::builder()
            .user_agent("skep")
            .tls_backend_preconfigured(tls)
            .timeout(REQUEST_TIMEOUT)
            .build();
        client.map(Self).map_err(|error| error.to_string())
    }
}

impl Web {
    /// Posts JSON to this URL.
    pub async fn tell(&self, address: &str, body: &serde_json::Value) -> Result<(), String> {
        let request = self.0.post(address);
        let request = request.header("content-type", "application/json");
        let answer = request.body(body.to_string()).send().await;
        let status = answer
            .map_err(|error| error.without_url().to_string())?
            .status();
        match status.is_success() {
            true => Ok(()),
            false => Err(format!("it answers {status}")),
        }
    }
}

impl HttpClient for Web {
    fn request(
        &self,
        request: http::Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let client = self.0.clone();
        Box::pin(async move {
            let other = |error: reqwest::Error| Error::Other(Box::new(error));
            let (parts, body) = request.into_parts();
            let Ok(content) = body.collect().await;
            let asked = client
                .request(parts.method, parts.uri.to_string())
                .headers(parts.headers)
                .body(content.to_bytes());
            let answer = asked.send().await.map_err(other)?;
            let mut response = http::Response::new(());
            *response.status_mut() = answer.status();
            *response.headers_mut() = answer.headers().clone();
            let content = answer.bytes().await.map_err(other)?;
            Ok(BytesResponse {
                parts: response.into_parts().0,
                body: Box::new(content),
            })
        })
    }
}
