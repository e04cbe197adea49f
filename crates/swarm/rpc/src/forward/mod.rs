//! Forwards calls to the leader. Requests, responses and streams pass through unchanged, with
//! metadata that names the original caller. A call ends when the leader is deposed. Otherwise a
//! leader that hangs would never answer, while its connection stays open.
//!
//! [`ForwardLayer`] must be outside [`crate::authorize::AuthorizeLayer`], so that the leader
//! authorizes the call.

mod leader_response;

use std::sync::Arc;

use bytes::Bytes;
use http::header::{HeaderMap, HeaderName, HeaderValue};
use http::{Request, Response};
use http_body_util::{BodyExt, Full, Limited};
use tonic::body::Body;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tower::Layer;
use tower_service::Service;
use tracing::debug;

use crate::methods::{self, Forwarding, Method};
use crate::middleware::{Middleware, ResponseFuture, WithMiddleware};
use crate::peer::Peer;
use crate::server::MAX_MESSAGE_BYTES;
use leader_response::{Deposition, LeaderResponse, unanswered};

const CERT: HeaderName = HeaderName::from_static("forwarded_cert");
const CN: HeaderName = HeaderName::from_static("forwarded_cert_cn");
const ORG: HeaderName = HeaderName::from_static("forwarded_cert_org");
const OU: HeaderName = HeaderName::from_static("forwarded_cert_ou");
const ADDR: HeaderName = HeaderName::from_static("remote_addr");

/// The message of the error for a call that was not sent, because the connection to the leader has failed.
pub const NOT_FORWARDED: &str = "there is no connection to the leader";

/// The original caller of a forwarded call, as the forwarding manager names it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CallOrigin {
    pub(crate) cn: String,
    pub(crate) org: String,
    pub(crate) ou: Vec<String>,
    pub(crate) remote_addr: Option<String>,
}

impl CallOrigin {
    /// Reads the caller from a call's metadata. `None` if the call was not forwarded.
    pub fn read(headers: &HeaderMap) -> Option<Self> {
        if headers.get(CERT)?.as_bytes() != b"true" {
            return None;
        }
        let text = |name| {
            headers
                .get(name)
                .and_then(|v| v.to_str().ok())
                .map(str::to_owned)
        };
        let ou = headers.get_all(OU).iter().filter_map(|v| v.to_str().ok());
        Some(Self {
            cn: text(CN).unwrap_or_default(),
            org: text(ORG).unwrap_or_default(),
            ou: ou.map(str::to_owned).collect(),
            remote_addr: text(ADDR),
        })
    }
}

/// Writes the peer into the metadata, and removes everything that the peer claimed itself. A peer
/// without a certificate gets empty values. Without any values the call would look like this
/// manager's own.
pub(crate) fn write_headers(headers: &mut HeaderMap, peer: &Peer) {
    strip_headers(headers);
    let said = CallOrigin::of(peer);
    let value = |text: &str| {
        HeaderValue::from_bytes(text.as_bytes()).unwrap_or_else(|_| HeaderValue::from_static(""))
    };
    headers.insert(CERT, HeaderValue::from_static("true"));
    headers.insert(CN, value(&said.cn));
    headers.insert(ORG, value(&said.org));
    for ou in &said.ou {
        headers.append(OU, value(ou));
    }
    if let Some(addr) = &said.remote_addr {
        headers.insert(ADDR, value(addr));
    }
}

fn strip_headers(headers: &mut HeaderMap) {
    for name in [CERT, CN, ORG, OU, ADDR] {
        headers.remove(name);
    }
}

/// The leader, seen from this manager.
#[derive(Clone, Debug)]
pub enum Leader {
    Local,
    Remote {
        raft_id: u64,
        /// The connection to it.
        channel: Channel,
    },
}

/// Finds the leader.
#[skep_async_trait::async_trait]
pub trait LeaderLink: Send + Sync + 'static {
    /// Waits for a leader for a limited time. `failed` says that the last channel does not work, so
    /// that it must not be returned again.
    async fn leader(&self, failed: bool) -> Result<Leader, Status>;

    /// Returns when this manager no longer leads, and has had time to answer.
    async fn deposed(&self, raft_id: u64);
}

/// Adds forwarding to a server's services.
#[derive(Clone)]
pub struct ForwardLayer {
    link: Arc<dyn LeaderLink>,
}

impl std::fmt::Debug for ForwardLayer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ForwardLayer")
    }
}

impl ForwardLayer {
    /// Creates the layer for `tonic::transport::Server::layer`. It must be the outermost.
    pub fn new(link: Arc<dyn LeaderLink>) -> Self {
        Self { link }
    }
}

impl<S> Layer<S> for ForwardLayer {
    type Service = WithMiddleware<Self, S>;

    fn layer(&self, service: S) -> Self::Service {
        WithMiddleware {
            middleware: self.clone(),
            service,
        }
    }
}

impl Middleware for ForwardLayer {
    fn handle<S>(&self, request: Request<Body>, service: &mut S) -> ResponseFuture<S::Error>
    where
        S: Service<Request<Body>, Response = Response<Body>> + Clone + Send + 'static,
        S::Future: Send + 'static,
        S::Error: Send + 'static,
    {
        let peer = Peer::of(&request);
        let method = methods::find(request.uri().path());
        let forwarding = method.filter(|m| match m.forwarding {
            Forwarding::Never => false,
            Forwarding::Always => true,
            Forwarding::FromHere => peer.is_local,
        });
        let Some(method) = forwarding else {
            return Box::pin(service.call(request));
        };
        // The clone replaces this instance, which was polled ready and so must serve the call.
        let clone = service.clone();
        let mut service = std::mem::replace(service, clone);
        let link = Arc::clone(&self.link);
        Box::pin(async move {
            match link.leader(false).await {
                Ok(Leader::Local) => service.call(request).await,
                Ok(leader @ Leader::Remote { .. }) => {
                    let answer = forward_call(method, &peer, request, leader, &link).await;
                    Ok(answer.unwrap_or_else(Status::into_http))
                }
                Err(status) => Ok(status.into_http()),
            }
        })
    }
}

async fn forward_call(
    method: Method,
    peer: &Peer,
    request: Request<Body>,
    leader: Leader,
    link: &Arc<dyn LeaderLink>,
) -> Result<Response<Body>, Status> {
    let (mut parts, body) = request.into_parts();
    if peer.is_local {
        strip_headers(&mut parts.headers);
    } else {
        if CallOrigin::read(&parts.headers).is_some() {
            // The sender took this manager for the leader. It will look again.
            return Err(Status::unavailable("more than one redirect to leader"));
        }
        write_headers(&mut parts.headers, peer);
    }
    parts.extensions.clear();
    if method.streams_in {
        return ask(leader, Request::from_parts(parts, body), link).await;
    }
    let body = Limited::new(body, MAX_MESSAGE_BYTES + 5).collect().await;
    let body = body
        .map_err(|e| Status::resource_exhausted(e.to_string()))?
        .to_bytes();
    let build = |body: &Bytes| {
        let mut request = Request::new(Body::new(Full::new(body.clone())));
        *request.method_mut() = parts.method.clone();
        *request.uri_mut() = parts.uri.clone();
        *request.headers_mut() = parts.headers.clone();
        *request.version_mut() = parts.version;
        request
    };
    let error = match ask(leader, build(&body), link).await {
        Ok(answer) => return Ok(answer),
        Err(error) if error.code() == Code::Aborted => return Err(error),
        Err(error) => error,
    };
    debug!(%error, method = method.name, "leader did not answer a forwarded call, retrying");
    match link.leader(true).await? {
        leader @ Leader::Remote { .. } => ask(leader, build(&body), link).await,
        // This manager was elected meanwhile. It answers the caller's next call.
        Leader::Local => Err(error),
    }
}

/// Sends the call to the leader. Gives up if the leader is deposed.
async fn ask(
    leader: Leader,
    request: Request<Body>,
    link: &Arc<dyn LeaderLink>,
) -> Result<Response<Body>, Status> {
    let Leader::Remote { raft_id, channel } = leader else {
        return Err(Status::unavailable("this manager is now the leader"));
    };
    let link = link.clone();
    let mut deposed: Deposition = Box::pin(async move { link.deposed(raft_id).await });
    let answer = tokio::select! {
        answer = call(channel, request) => answer?,
        () = &mut deposed => return Err(unanswered()),
    };
    Ok(answer.map(|body| Body::new(LeaderResponse::new(body, deposed))))
}

async fn call(mut channel: Channel, request: Request<Body>) -> Result<Response<Body>, Status> {
    let unavailable = |error: tonic::transport::Error| {
        let text = format!("leader: {error}");
        if crate::was_never_sent(&Status::from_error(Box::new(error))) {
            return Status::unavailable(NOT_FORWARDED);
        }
        Status::unavailable(text)
    };
    std::future::poll_fn(|cx| channel.poll_ready(cx))
        .await
        .map_err(unavailable)?;
    channel.call(request).await.map_err(unavailable)
}
