//! Forwards requests to tasks, and retries with another task if one does not respond.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::uri::Authority;
use http::{HeaderValue, Request, Response, StatusCode, Uri, Version, header};
use hyper::body::{Body as _, Incoming};
use skep_middleware::table::{AuthOptions, Scheme};

use crate::failure::{Failure, task_lost};
use crate::pool::{self, Pool, PooledConnection, SendError, Upstream};
use crate::request_body::RequestBody;
use crate::request_copy::RequestCopy;
use crate::response_body::ResponseBody;
use crate::reuse::Attempt;
use crate::services::{Service, TASK_WAIT_TIMEOUT, Task, Wait};
use crate::shared::Shared;

/// Tasks that are tried at most while none accepts a connection.
const MAX_CONNECTS: usize = 5;
/// Between attempts to connect to a task that is starting.
const CONNECT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// A smaller body fits into any receive window.
const UPLOAD_BYTES: u64 = 16 << 10;
/// Failed checks before a request that cannot be repeated is given up.
const LOSS_CHECKS: u32 = 5;

/// One worker's client for the tasks.
#[derive(Debug)]
pub(crate) struct Proxy {
    pub shared: Arc<Shared>,
    pool: Arc<Pool>,
}

/// How a request may be sent.
#[derive(Debug, Default)]
pub(crate) struct SendOptions<'a> {
    pub cookie: Option<&'a str>,
    /// How many tasks may receive an idempotent request.
    pub attempts: u32,
}

#[derive(Debug)]
pub(crate) struct Sent {
    pub response: Response<Incoming>,
    pub connection: Option<PooledConnection>,
    pub task: Task,
}

impl Proxy {
    pub fn new(shared: &Arc<Shared>) -> Self {
        Self {
            shared: Arc::clone(shared),
            pool: Arc::default(),
        }
    }

    pub fn service(&self, name: &str) -> Option<Arc<Service>> {
        self.shared.serving().services.get(name).cloned()
    }

    /// Closes connections to these tasks, or to all that no service has if none is named.
    pub fn forget(&self, tasks: &[SocketAddr]) {
        match tasks {
            [] => self.sweep(),
            tasks => self.pool.sweep(|address| !tasks.contains(address)),
        }
    }

    /// Closes connections to tasks that are gone, and idle ones.
    pub fn sweep(&self) {
        let serving = self.shared.serving();
        let tasks = serving.services.values().map(|service| service.tasks());
        let known: std::collections::HashSet<SocketAddr> = tasks
            .flat_map(|tasks| {
                tasks
                    .iter()
                    .map(|task| task.upstream.address)
                    .collect::<Vec<_>>()
            })
            .collect();
        self.pool.sweep(|address| known.contains(address));
    }

    /// The response of one of the service's tasks.
    pub async fn send(
        &self,
        service: &Arc<Service>,
        mut request: Request<RequestBody>,
        options: &SendOptions<'_>,
    ) -> Result<Sent, Failure> {
        let is_grpc = is_grpc(&request);
        let is_upgrade = request.headers().contains_key(header::UPGRADE);
        let copy = RequestCopy::of(&request);
        let mut tried: Vec<SocketAddr> = Vec::new();
        let (mut seen, mut refused_at) = (0, None);
        let mut failure: Option<Failure> = None;
        let is_upload = request
            .body()
            .size_hint()
            .upper()
            .is_none_or(|it| it > UPLOAD_BYTES);
        loop {
            let service = &self.ready(service).await?;
            let failing = &self.shared.failing;
            let task = service.pick(failing, options.cookie, &tried);
            let Some(mut task) = task.filter(|_| tried.len() < MAX_CONNECTS) else {
                let is_unhealthy = tried.is_empty();
                refused_at = refused_at.or_else(|| is_unhealthy.then(Instant::now));
                if service.is_starting()
                    && refused_at.is_some_and(|at: Instant| at.elapsed() < TASK_WAIT_TIMEOUT)
                {
                    tokio::time::sleep(CONNECT_RETRY_DELAY).await;
                    tried.clear();
                    continue;
                }
                let failure = failure
                    .filter(|_| !is_unhealthy)
                    .ok_or_else(Failure::no_task)?;
                service.note_unreachable();
                return Err(failure);
            };
            task.upstream.scheme = match task.upstream.scheme {
                // HTTP/2 has no `Upgrade` header.
                Scheme::Http | Scheme::H2c if is_upgrade => Scheme::Http,
                Scheme::Http if is_grpc => Scheme::H2c,
                scheme => scheme,
            };
            task.upstream.is_upload = is_upload && task.upstream.scheme != Scheme::H2c;
            let address = task.upstream.address;
            address_to(&mut request, &task.upstream, service.spec.hides_host);
            let checks = if copy.is_some() { 1 } else { LOSS_CHECKS };
            let spare = copy.as_ref().filter(|_| seen + 1 < options.attempts.max(2));
            let mut counted = task.in_use.attempt();
            let sent = tokio::select! {
                biased;
                sent = self.pool.send(task.upstream.clone(), request, attempt_with(spare)) => sent,
                error = task_lost(service, address, checks) => Err(error),
            };
            counted.has_succeeded = sent
                .as_ref()
                .is_ok_and(|(response, _)| !response.status().is_server_error());
            drop(counted);
            let error = match sent {
                Ok((response, connection)) => {
                    failing.remove(&address);
                    return Ok(Sent {
                        response,
                        connection,
                        task,
                    });
                }
                Err(error) => error,
            };
            tried.push(address);
            failure = Some(Failure::of(&error));
            request = match (error, spare) {
                (SendError::Connect { request, .. }, _) => {
                    failing.add(address);
                    refused_at.get_or_insert_with(Instant::now);
                    *request
                }
                // It may be the client's fault, or an idle connection that the task has just closed.
                (SendError::Broken { .. }, Some(copy)) => {
                    seen += 1;
                    if service.tasks().len() == 1 {
                        tried.clear();
                    }
                    copy.request()
                }
                (error, _) => return Err(Failure::of(&error)),
            };
        }
    }

    /// The service once it has a task: a newer one of its name, if the table changes meanwhile.
    async fn ready(&self, service: &Arc<Service>) -> Result<Arc<Service>, Failure> {
        let mut service = Arc::clone(service);
        loop {
            if service.spec.has_no_port {
                let reason = "no label names a port, and the image exposes none";
                return Err(Failure::bad_gateway(None, reason));
            }
            match service.wait_for_task().await {
                Wait::Ready => return Ok(service),
                Wait::TooLong => return Err(Failure::no_task()),
                Wait::Retired => {
                    let newer = self.service(&service.name);
                    service = newer.ok_or_else(Failure::no_task)?;
                }
            }
        }
    }

    /// A TCP connection to one of the service's tasks.
    pub async fn connect(&self, service: &Arc<Service>) -> std::io::Result<tokio::net::TcpStream> {
        let none = |failure: Failure| std::io::Error::other(failure.reason);
        let service = self.ready(service).await.map_err(none)?;
        let mut tried = Vec::new();
        loop {
            let task = service.pick(&self.shared.failing, None, &tried);
            let Some(task) = task else {
                service.note_unreachable();
                return Err(none(Failure::no_task()));
            };
            let address = task.upstream.address;
            match pool::open(address).await {
                Ok(stream) => return Ok(stream),
                Err(error) if tried.len() + 1 >= MAX_CONNECTS => {
                    service.note_unreachable();
                    return Err(error);
                }
                Err(_) => self.shared.failing.add(address),
            }
            tried.push(address);
        }
    }

    /// The same for the proxy's own subrequests.
    pub async fn subrequest(
        &self,
        service: &Arc<Service>,
        request: Request<RequestBody>,
    ) -> Option<Response<ResponseBody>> {
        let sent = self
            .send(service, request, &SendOptions::default())
            .await
            .ok()?;
        Some(
            sent.response
                .map(|body| ResponseBody::passed(body, sent.connection)),
        )
    }

    /// The response status of one task, bypassing load balancing.
    pub async fn probe(
        &self,
        to: Upstream,
        mut request: Request<RequestBody>,
    ) -> Option<StatusCode> {
        let has_host = request.headers().contains_key(header::HOST);
        address_to(&mut request, &to, !has_host);
        let sent = self.send_to(to, request).await;
        sent.ok().map(|(response, _)| response.status())
    }

    /// Sends a request to the host in its URI: a service of the table, or an external host.
    pub async fn ask_auth_service(
        &self,
        mut request: Request<RequestBody>,
        options: &AuthOptions,
    ) -> Option<Response<ResponseBody>> {
        let uri = request.uri().clone();
        let authority = uri.authority()?.as_str().rsplit('@').next()?;
        request.headers_mut().insert(
            header::HOST,
            HeaderValue::from_bytes(authority.as_bytes()).ok()?,
        );
        if let Some(service) = self.service(options.backend.as_deref().unwrap_or(authority)) {
            return self.subrequest(&service, request).await;
        }
        let sent = self
            .send_outside(&uri, request, !options.skips_verification)
            .await;
        let mut failures = self.shared.auth_failures.lock();
        match &sent {
            Ok(_) => failures.remove(authority),
            Err(cause) => failures.insert(authority.to_owned(), cause.clone()),
        };
        sent.ok()
    }

    async fn send_outside(
        &self,
        uri: &Uri,
        mut request: Request<RequestBody>,
        verifies_certificate: bool,
    ) -> Result<Response<ResponseBody>, String> {
        let (scheme, port) = match uri.scheme_str() {
            Some("https") => (Scheme::Https, 443),
            _ => (Scheme::Http, 80),
        };
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let addresses = tokio::net::lookup_host((host, uri.port_u16().unwrap_or(port))).await;
        let mut cause = "it has no address".to_owned();
        for address in addresses
            .map_err(|error| error.to_string())?
            .take(MAX_CONNECTS)
        {
            let to = Upstream {
                address,
                scheme,
                verifies_certificate,
                server_name: Some(host.into()),
                is_upload: false,
            };
            address_to(&mut request, &to, false);
            match self.send_to(to, request).await {
                Ok((response, connection)) => {
                    return Ok(response.map(|body| ResponseBody::passed(body, connection)));
                }
                Err(SendError::Connect {
                    source,
                    request: unsent,
                    ..
                }) => (cause, request) = (source.to_string(), *unsent),
                Err(error) => return Err(error.cause().to_string()),
            }
        }
        Err(cause)
    }

    /// Sends a request to one address, and once more if its connection breaks and that is harmless.
    async fn send_to(
        &self,
        to: Upstream,
        request: Request<RequestBody>,
    ) -> Result<(Response<Incoming>, Option<PooledConnection>), SendError> {
        let copy = RequestCopy::of(&request);
        let attempt = attempt_with(copy.as_ref());
        match (self.pool.send(to.clone(), request, attempt).await, copy) {
            (Err(SendError::Broken { .. }), Some(copy)) => {
                self.pool.send(to, copy.request(), Attempt::Last).await
            }
            (sent, _) => sent,
        }
    }
}

fn attempt_with(spare: Option<&RequestCopy>) -> Attempt {
    spare.map_or(Attempt::Last, |_| Attempt::Repeatable)
}

/// gRPC servers need HTTP/2. gRPC-Web is made for those that lack it.
fn is_grpc(request: &Request<RequestBody>) -> bool {
    let kind = request.headers().get(header::CONTENT_TYPE);
    let rest = kind.and_then(|kind| kind.as_bytes().strip_prefix(b"application/grpc"));
    rest.is_some_and(|rest| !rest.starts_with(b"-web"))
}

/// Rewrites the URI and version for the task's protocol.
fn address_to(request: &mut Request<RequestBody>, to: &Upstream, hides_host: bool) {
    if hides_host && let Ok(host) = HeaderValue::from_bytes(to.address.to_string().as_bytes()) {
        request.headers_mut().insert(header::HOST, host);
    }
    *request.version_mut() = Version::HTTP_11;
    if to.scheme != Scheme::H2c && request.uri().authority().is_none() {
        return;
    }
    let path = request.uri().path_and_query().cloned();
    let mut parts = http::uri::Parts::default();
    parts.path_and_query = path.or_else(|| "/".parse().ok());
    if to.scheme == Scheme::H2c {
        let host = request.headers_mut().remove(header::HOST);
        let host = host.and_then(|host| Authority::try_from(host.as_bytes()).ok());
        // A retried request already has it in its URI.
        let host = host.or_else(|| request.uri().authority().cloned());
        parts.authority = host.or_else(|| to.address.to_string().parse().ok());
        parts.scheme = Some(http::uri::Scheme::HTTP);
        *request.version_mut() = Version::HTTP_2;
    }
    if let Ok(uri) = Uri::from_parts(parts) {
        *request.uri_mut() = uri;
    }
}
