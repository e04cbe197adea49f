//! Sends HTTP requests to registries, token servers and servers with files to import. Each connection,
//! answer and part of an answer has a time limit.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use reqwest::{Client, RequestBuilder, Response};
use rustls::ClientConfig;
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;
use tower::BoxError;
use tower::util::MapFutureLayer;

use super::error_texts;
use super::proxies::Proxies;
use super::trust::Trust;
use crate::ImageError;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// Nodes are near, and others may have the same.
const NODE_CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// A server that says nothing for so long does not answer.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// No document is larger: not a manifest, and not a page of tags.
const MAX_ANSWER_BYTES: usize = 8 << 20;
const USER_AGENT: &str = concat!("skep/", env!("CARGO_PKG_VERSION"));

/// An HTTP client that respects the proxy settings.
#[derive(Debug, Clone)]
pub(crate) struct WebClient(Client);

impl WebClient {
    /// A client for servers with a certificate from one of the system's CAs.
    pub fn for_anybody(proxies: &Proxies) -> Result<Self, ImageError> {
        Self::new(proxies, Trust::default())
    }

    pub(super) fn new(proxies: &Proxies, trust: Trust) -> Result<Self, ImageError> {
        let bad = |error: reqwest::Error| ImageError::Registry(error_texts::innermost(&error));
        let client = skep_web::builder()
            .tls_backend_preconfigured(trust.client_config()?)
            .user_agent(USER_AGENT)
            .connect_timeout(CONNECT_TIMEOUT)
            .no_proxy()
            .proxy(proxies.rule().map_err(bad)?);
        client.build().map(Self).map_err(bad)
    }

    /// For another node of the swarm, whose certificate is for its id.
    pub(super) fn for_node(
        tls: ClientConfig,
        id: &str,
        addr: SocketAddr,
        runtime: Option<Handle>,
    ) -> Result<Self, ImageError> {
        let mut client = skep_web::builder()
            .tls_backend_preconfigured(tls)
            .user_agent(USER_AGENT)
            .connect_timeout(NODE_CONNECT_TIMEOUT)
            .no_proxy()
            .resolve(id, addr);
        if let Some(runtime) = runtime {
            // A socket belongs to the network namespace of the thread that creates it.
            client = client.connector_layer(MapFutureLayer::new(move |connecting| {
                let connecting =
                    AbortOnDropHandle::new(runtime.spawn(skep_async::boxed(connecting)));
                async move { connecting.await.map_err(BoxError::from)? }
            }));
        }
        let client = client.build();
        client
            .map(Self)
            .map_err(|error| ImageError::Registry(error_texts::innermost(&error)))
    }

    pub fn request(&self, method: Method, url: &str) -> RequestBuilder {
        self.0.request(method, url)
    }

    /// Sends a request; gives the answer as soon as it has begun.
    pub async fn send(&self, request: RequestBuilder) -> Result<Response, ImageError> {
        self.send_until(request, tokio::time::sleep(IDLE_TIMEOUT))
            .await
    }

    /// The same for a request that is given up when `over` ends.
    pub(super) async fn send_until(
        &self,
        request: RequestBuilder,
        over: impl Future<Output = ()>,
    ) -> Result<Response, ImageError> {
        let request = request
            .build()
            .map_err(|error| ImageError::invalid("address", error_texts::innermost(&error)))?;
        let failed = error_texts::failed(request.method(), request.url());
        tokio::select! {
            answered = skep_web::send(RequestBuilder::from_parts(self.0.clone(), request)) => {
                answered.map_err(|error| failed(&error_texts::innermost(&error)))
            }
            () = over => Err(failed(error_texts::TIMEOUT_TEXT)),
        }
    }

    /// GETs a document.
    pub(super) async fn get(
        &self,
        url: &str,
        authorization: Option<&str>,
    ) -> Result<Answer, ImageError> {
        let mut request = self.request(Method::GET, url);
        if let Some(value) = authorization {
            request = request.header(http::header::AUTHORIZATION, value);
        }
        Answer::read(self.send(request).await?).await
    }
}

#[derive(Debug)]
pub(super) struct Answer {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Answer {
    pub async fn read(mut response: Response) -> Result<Self, ImageError> {
        let (status, headers) = (response.status(), response.headers().clone());
        let mut body = Vec::new();
        while let Some(part) =
            next_part(&mut response)
                .await
                .map_err(|source| ImageError::Stream {
                    what: "read registry response",
                    source,
                })?
        {
            body.extend_from_slice(&part);
            if body.len() > MAX_ANSWER_BYTES {
                return Err(ImageError::invalid("registry response", "it is too large"));
            }
        }
        let body = body.into();
        Ok(Self {
            status,
            headers,
            body,
        })
    }
}

/// The next part of a body, nothing at its end.
pub(crate) async fn next_part(response: &mut Response) -> io::Result<Option<Bytes>> {
    next_part_within(response, IDLE_TIMEOUT).await
}

/// The same of a server that has another limit.
pub(crate) async fn next_part_within(
    response: &mut Response,
    limit: Duration,
) -> io::Result<Option<Bytes>> {
    match tokio::time::timeout(limit, response.chunk()).await {
        Ok(part) => part.map_err(|error| io::Error::other(error_texts::innermost(&error))),
        Err(_) => Err(io::Error::new(
            io::ErrorKind::TimedOut,
            "the server stopped sending data",
        )),
    }
}

/// Percent-encodes all but what is safe anywhere in a URL.
pub(super) fn escaped(text: &str) -> String {
    text.bytes().fold(String::new(), |mut all, byte| {
        if byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) {
            all.push(char::from(byte));
        } else {
            all.push_str(&format!("%{byte:02X}"));
        }
        all
    })
}
