//! Chooses among the servers that skep has set up over SSH.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use http_body_util::{BodyExt as _, Limited};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::io::BufReader;
use tokio::sync::Mutex;

use crate::body::{Body, empty};
use crate::connection_error::cause;
use crate::error::CliError;
use crate::server_login::{dial, within};
use crate::ssh::Streams;

/// How long a manager has to answer before the next one is asked too.
const NEXT_PROBE_DELAY: Duration = Duration::from_secs(4);
const PROBE_TIMEOUT: Duration = Duration::from_secs(40);
const MAX_PROBE_BYTES: usize = 1 << 20;
/// An empty list that only the leader gives. Nodes and the swarm are also shown without one.
const LEADER_QUERY: &str = "/services?filters=%7B%22id%22%3A%5B%22-%22%5D%7D";

/// Which manager may serve a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// The first one that reaches the leader in time.
    Swarm,
    /// The first one that answers, however slowly.
    AnyHost,
    /// Only the first one. On another, a container or volume of the same name is a different one.
    FirstHost,
}

/// One server, or the managers of a swarm.
#[derive(Debug, Clone)]
pub struct Servers {
    urls: Vec<String>,
    /// The node that each has to be. Empty for a server that may be in any swarm, or none.
    nodes: Vec<String>,
    chosen: Arc<Mutex<Option<usize>>>,
    scope: Scope,
    fails_over: bool,
}

/// The body of a successful response.
async fn get(sender: &mut SendRequest<Body>, path: &'static str) -> hyper::Result<Option<Value>> {
    let mut request = http::Request::new(empty());
    *request.uri_mut() = http::Uri::from_static(path);
    request
        .headers_mut()
        .insert(http::header::HOST, http::HeaderValue::from_static("skep"));
    sender.ready().await?;
    let (head, body) = sender.send_request(request).await?.into_parts();
    let body = Limited::new(body, MAX_PROBE_BYTES).collect().await.ok();
    Ok(body
        .filter(|_| head.status.is_success())
        .and_then(|it| serde_json::from_slice(&it.to_bytes()).ok()))
}

/// Whether the server is an active manager. An error if it does not answer, or may belong to another swarm by now.
async fn probe(url: &str, node: &str, needs_leader: bool) -> Result<bool, CliError> {
    let lost = |error: hyper::Error| CliError::new(cause(&error));
    let ask = async {
        let (mut sender, connection) = handshake(TokioIo::new(dial(url).await?))
            .await
            .map_err(lost)?;
        skep_async::spawn(connection);
        let info = get(&mut sender, "/info")
            .await
            .map_err(lost)?
            .unwrap_or_default();
        match (
            info["Swarm"]["NodeID"].as_str(),
            info["Swarm"]["LocalNodeState"].as_str(),
        ) {
            (Some(id), _) if id == node && needs_leader => Ok(get(&mut sender, LEADER_QUERY)
                .await
                .map_err(lost)?
                .is_some()),
            (Some(id), _) if id == node => Ok(info["Swarm"]["ControlAvailable"] == true),
            (Some(""), Some("locked" | "pending" | "error")) => Ok(false),
            _ => Err(CliError::new(format!(
                "{url}: it is no longer the node {node}. For a context of its present swarm: skep swarm init --context-name NAME {url}"
            ))),
        }
    };
    within(PROBE_TIMEOUT, url, ask).await
}

fn none_answers(errors: &[String]) -> CliError {
    CliError::new(format!(
        "no manager of this context answers:\n{}",
        errors.join("\n")
    ))
}

impl Servers {
    #[must_use]
    pub fn one(url: &str) -> Self {
        Self {
            urls: vec![url.to_owned()],
            nodes: Vec::new(),
            chosen: Arc::default(),
            scope: Scope::Swarm,
            fails_over: false,
        }
    }

    /// Takes pairs of a URL and a node id. `None` if there are none.
    pub fn managers(all: impl Iterator<Item = (String, String)>) -> Option<Self> {
        let (urls, nodes): (Vec<_>, _) = all.unzip();
        (!urls.is_empty()).then(|| Self {
            urls,
            nodes,
            chosen: Arc::default(),
            scope: Scope::Swarm,
            fails_over: false,
        })
    }

    #[must_use]
    pub fn urls(&self) -> &[String] {
        &self.urls
    }

    pub(crate) fn first(&self) -> &str {
        self.urls.first().map_or("", String::as_str)
    }

    #[must_use]
    pub(crate) fn with_scope(self, scope: Scope) -> Self {
        Self { scope, ..self }
    }

    /// Chooses again if the chosen manager does not answer. Not for a command about one host, such as `volume rm`.
    #[must_use]
    pub(crate) fn with_failover(self) -> Self {
        Self {
            fails_over: true,
            ..self
        }
    }

    pub(crate) async fn connect(&self) -> Result<BufReader<Streams>, CliError> {
        let earlier = *self.chosen.lock().await;
        if let Some(index) = earlier.filter(|_| self.fails_over && self.urls.len() > 1) {
            if let Ok(Ok(streams)) =
                tokio::time::timeout(NEXT_PROBE_DELAY, dial(&self.urls[index])).await
            {
                return Ok(streams);
            }
            self.chosen.lock().await.take_if(|it| *it == index);
        }
        let mut chosen = self.chosen.lock().await;
        let index = match *chosen {
            Some(index) => index,
            None if self.nodes.is_empty() => 0,
            None if self.scope == Scope::Swarm => self.choose().await?,
            None => self.choose_host().await?,
        };
        if chosen.replace(index).is_none() && index > 0 {
            eprintln!(
                "Using the manager {}, because {} is slow or not available.",
                self.urls[index],
                self.first()
            );
        }
        drop(chosen);
        let streams = dial(&self.urls[index]).await;
        if streams.is_err() {
            self.forget_choice().await;
        }
        streams
    }

    /// Makes the next connection choose again.
    pub(crate) async fn forget_choice(&self) {
        *self.chosen.lock().await = None;
    }

    async fn choose_host(&self) -> Result<usize, CliError> {
        let (mut answering, mut errors) = (None, Vec::new());
        for (index, (url, node)) in self.urls.iter().zip(&self.nodes).enumerate() {
            match (probe(url, node, false).await, self.urls.get(1)) {
                (Ok(false), _) if index > 0 => answering = answering.or(Some(index)),
                (Ok(_), _) => return Ok(index),
                (Err(error), Some(next)) if self.scope == Scope::FirstHost => {
                    let text = format!(
                        "{error}\nThis command acts on one host, so it uses only the context's first manager. To use another: -H {next}/run/skep/skep.sock"
                    );
                    return Err(CliError {
                        kind: error.kind,
                        ..CliError::new(text)
                    });
                }
                (Err(error), _) => errors.push(error.message),
            }
        }
        answering.ok_or_else(|| none_answers(&errors))
    }

    /// Without a leader, a manager that answers can explain why.
    async fn choose(&self) -> Result<usize, CliError> {
        let (mut untried, mut probes) = (self.urls.iter().enumerate(), FuturesUnordered::new());
        let (mut answering, mut errors) = (Vec::new(), Vec::new());
        loop {
            probes.extend(untried.next().map(|(index, url)| async move {
                (
                    index,
                    probe(url, &self.nodes[index], self.urls.len() > 1).await,
                )
            }));
            match tokio::time::timeout(NEXT_PROBE_DELAY, probes.next()).await {
                Ok(Some((index, Ok(true)))) => return Ok(index),
                Ok(Some((index, Ok(false)))) => answering.push(index),
                Ok(Some((_, Err(error)))) => errors.push(error.message),
                Ok(None) => break,
                Err(_) => {}
            }
        }
        answering
            .into_iter()
            .min()
            .ok_or_else(|| none_answers(&errors))
    }
}
