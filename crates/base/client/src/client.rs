//! [`Client`]: requests to one daemon.

use std::sync::Mutex;

use bytes::Bytes;
use futures::{Stream, TryStreamExt as _};
use http::{Method, Response};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use serde_json::Value;

use crate::body::{Body, data, empty, full};
use crate::connect::Endpoint;
use crate::connection::Connection;
use crate::error::{CliError, CliErrorKind};
use crate::pool::Pool;
use crate::servers::{Scope, Servers};

/// The newest API version that this command line speaks.
const NEWEST: &str = "1.50";

/// A daemon's response to a ping.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ping {
    /// The newest API version that it speaks.
    pub version: Option<String>,
    /// `linux` or `windows`.
    pub os: String,
    /// Whether the daemon has experimental features.
    pub experimental: bool,
    /// Its swarm state and role: `inactive`, `active/manager`, ...
    pub swarm: Option<String>,
}

/// A client of one daemon. The API version is negotiated at the first request.
#[derive(Debug)]
pub struct Client {
    /// An error is deferred to the first request, because some commands make none.
    endpoint: Result<Endpoint, CliError>,
    pinned: Option<String>,
    headers: Vec<(String, String)>,
    agreed: Mutex<Option<String>>,
    /// The path prefix that proxies requests to another node's engine, or empty.
    prefix: String,
    pool: Pool,
}

impl Client {
    /// A client; `version` pins the API version, `headers` go with every request.
    pub fn new(
        endpoint: Result<Endpoint, CliError>,
        version: Option<String>,
        headers: Vec<(String, String)>,
    ) -> Self {
        Self {
            endpoint: endpoint.map(|it| it.for_headers(&headers)),
            pinned: version,
            headers,
            agreed: Mutex::default(),
            prefix: String::new(),
            pool: Pool::default(),
        }
    }

    /// An owned client of the same daemon.
    pub fn another(&self) -> Self {
        let agreed = self.agreed.lock().ok().and_then(|it| it.clone());
        Self {
            agreed: Mutex::new(agreed),
            prefix: self.prefix.clone(),
            pool: self.pool.clone(),
            ..Self::new(
                self.endpoint.clone(),
                self.pinned.clone(),
                self.headers.clone(),
            )
        }
    }

    /// A client of a node's engine, through this manager.
    pub fn of_node(&self, id: &str) -> Self {
        Self {
            prefix: format!("/nodes/{id}/engine"),
            ..self.another()
        }
    }

    /// A client for requests that any manager of a context can answer.
    pub fn of_any_manager(&self) -> Self {
        self.with_servers(Servers::with_failover)
    }

    /// Limits which manager of a context is chosen at the first request.
    pub fn with_scope(&self, scope: Scope) -> Self {
        self.with_servers(|it| it.with_scope(scope))
    }

    fn with_servers(&self, change: impl FnOnce(Servers) -> Servers) -> Self {
        let endpoint = match self.endpoint.clone() {
            Ok(Endpoint::Servers(servers)) => Ok(Endpoint::Servers(change(servers))),
            other => other,
        };
        Self {
            endpoint,
            ..self.another()
        }
    }

    pub fn endpoint(&self) -> Result<&Endpoint, CliError> {
        self.endpoint.as_ref().map_err(Clone::clone)
    }

    /// The newest version that this command line speaks, or the pinned one.
    pub fn own_version(&self) -> &str {
        self.pinned.as_deref().unwrap_or(NEWEST)
    }

    /// Pings the daemon.
    pub async fn ping(&self) -> Result<Ping, CliError> {
        let answer = self.raw(Method::HEAD, "/_ping", &[], empty()).await?;
        let header = |name: &str| {
            let value = answer.headers().get(name)?.to_str().ok()?;
            Some(value.to_owned())
        };
        Ok(Ping {
            version: header("api-version"),
            os: header("ostype").unwrap_or_else(|| "linux".to_owned()),
            experimental: header("docker-experimental").as_deref() == Some("true"),
            swarm: header("swarm"),
        })
    }

    /// The API version that requests carry.
    pub async fn version(&self) -> Result<String, CliError> {
        if let Some(version) = &self.pinned {
            return Ok(version.clone());
        }
        if let Some(version) = self
            .agreed
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner())
            .clone()
        {
            return Ok(version);
        }
        let theirs = match self.ping().await {
            // The request itself will tell why, and what was asked.
            Err(error) if error.kind == CliErrorKind::ConnectionLost => None,
            ping => ping?.version,
        };
        let theirs = theirs.unwrap_or_else(|| NEWEST.to_owned());
        let version = if minor(&theirs) < minor(NEWEST) {
            theirs
        } else {
            NEWEST.to_owned()
        };
        *self
            .agreed
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner()) = Some(version.clone());
        Ok(version)
    }

    /// GET, decoded.
    pub async fn get(&self, path: &str) -> Result<Value, CliError> {
        self.json(Method::GET, path, None).await
    }

    /// POST of a JSON body, decoded; null for an empty response.
    pub async fn post(&self, path: &str, body: &Value) -> Result<Value, CliError> {
        self.json(Method::POST, path, Some(body)).await
    }

    /// POST without a body.
    pub async fn post_empty(&self, path: &str) -> Result<Value, CliError> {
        self.json(Method::POST, path, None).await
    }

    pub async fn delete(&self, path: &str) -> Result<Value, CliError> {
        self.json(Method::DELETE, path, None).await
    }

    /// Any method with JSON both ways.
    pub async fn json(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, CliError> {
        self.json_with(method, path, body, &[]).await
    }

    /// The same with headers.
    pub async fn json_with(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        headers: &[(&str, &str)],
    ) -> Result<Value, CliError> {
        let mut all = headers.to_vec();
        if body.is_some() {
            all.push(("content-type", "application/json"));
        }
        let body = body.map_or_else(empty, |body| full(body.to_string()));
        let answer = self.send(method, path, &all, body).await?;
        let bytes = collect(answer.into_body()).await?;
        if bytes.is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_slice(&bytes)
            .map_err(|error| CliError::connection_lost(format!("decode answer of {path}: {error}")))
    }

    /// A request with a streamed response.
    pub async fn stream(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Option<Body>,
    ) -> Result<impl Stream<Item = Result<Bytes, CliError>> + Unpin + use<>, CliError> {
        let answer = self
            .send(method, path, headers, body.unwrap_or_else(empty))
            .await?;
        let daemon = match self.endpoint()? {
            // Any of its managers may have served the request.
            Endpoint::Servers(_) => "the manager".to_owned(),
            other => other.to_string(),
        };
        Ok(data(answer.into_body()).map_err(move |_| {
            CliError::connection_lost(format!("the connection to {daemon} was lost"))
        }))
    }

    /// Returns the response with its status and headers.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Body,
    ) -> Result<Response<Incoming>, CliError> {
        checked(self.forward(method, path, headers, body).await?).await
    }

    /// Returns the response unchanged, also with an error status.
    pub async fn forward(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Body,
    ) -> Result<Response<Incoming>, CliError> {
        let path = format!("/v{}{}{path}", self.version().await?, self.prefix);
        self.raw(method, &path, headers, body).await
    }

    async fn raw(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Body,
    ) -> Result<Response<Incoming>, CliError> {
        // A hijacked connection cannot be reused, and `exec` needs the idle one for its exit code.
        let is_pooled = matches!(self.endpoint()?, Endpoint::Ssh(_) | Endpoint::Servers(_))
            && headers
                .iter()
                .all(|(name, _)| *name != http::header::UPGRADE);
        let idle = match is_pooled {
            true => self.pool.take().await,
            false => None,
        };
        // The daemon may have closed an idle connection just now.
        let may_repeat = idle.is_some() && method.is_safe();
        let mut connection = match idle {
            Some(connection) => connection,
            None => self.open(&method, path).await?,
        };
        let mut answer = connection.send(method.clone(), path, headers, body).await;
        if answer.is_err() && may_repeat {
            self.pool.clear();
            connection = self.open(&method, path).await?;
            answer = connection.send(method, path, headers, empty()).await;
        }
        match (&answer, &self.endpoint) {
            (Ok(_), _) if is_pooled => self.pool.put(connection),
            (Err(_), Ok(Endpoint::Servers(servers))) => {
                self.pool.clear();
                servers.forget_choice().await;
            }
            _ => {}
        }
        answer
    }

    /// A connection for sequential requests, because connecting over SSH is slow.
    pub async fn keep_connection(&self) -> Result<Connection, CliError> {
        self.open(&Method::GET, "/").await
    }

    /// If connecting fails, the error names the request that the connection is for.
    async fn open(&self, method: &Method, path: &str) -> Result<Connection, CliError> {
        let endpoint = self.endpoint()?;
        Connection::open(endpoint, &self.headers, method, path).await
    }
}

/// A successful response; errors carry the daemon's message.
async fn checked(answer: Response<Incoming>) -> Result<Response<Incoming>, CliError> {
    let status = answer.status();
    if status.is_success()
        || status.is_redirection()
        || status == http::StatusCode::SWITCHING_PROTOCOLS
    {
        return Ok(answer);
    }
    let bytes = collect(answer.into_body()).await?;
    let message = serde_json::from_slice::<Value>(&bytes)
        .ok()
        .and_then(|value| value.get("message")?.as_str().map(str::to_owned))
        .unwrap_or_else(|| String::from_utf8_lossy(&bytes).trim().to_owned());
    Err(CliError::from_daemon(status.as_u16(), &message))
}

async fn collect(body: Incoming) -> Result<Bytes, CliError> {
    body.collect()
        .await
        .map(http_body_util::Collected::to_bytes)
        .map_err(CliError::connection_lost)
}

fn minor(version: &str) -> u32 {
    version
        .split_once('.')
        .and_then(|(_, minor)| minor.parse().ok())
        .unwrap_or(0)
}
