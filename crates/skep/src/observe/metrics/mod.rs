//! `--metrics-addr`: what the daemon counts, in Prometheus's text form at `/metrics`.

mod host;
pub mod plugins;

use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use http::{Response, StatusCode};
use http_body_util::Full;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use prometheus::TextEncoder;
use skep_client::Io;
use skep_engine::Engine;
use skep_manager::metrics::{self, MetricFamily};
use skep_node::SwarmNode;
use skep_objects::problems::{CHECKS, Problem};
use tokio::net::TcpListener;
use tokio::sync::broadcast::error::RecvError;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::Facts;
use crate::settings::Config;

#[derive(Debug, Clone)]
pub struct Metrics {
    pub engine: Engine,
    pub swarm: SwarmNode,
    pub facts: Arc<Facts>,
}

/// Serves the metrics, when an address is configured. An address that is taken is logged, not fatal.
pub async fn spawn(
    config: &Config,
    metrics: Metrics,
    stop: CancellationToken,
) -> Option<JoinHandle<()>> {
    let address = config.metrics_addr.clone()?;
    let address = address
        .strip_prefix("tcp://")
        .unwrap_or(&address)
        .to_owned();
    let listener = match TcpListener::bind(&address).await {
        Ok(listener) => listener,
        Err(error) => {
            tracing::error!(addr = %address, %error, "serving metrics failed");
            return None;
        }
    };
    skep_async::spawn(count_events(metrics.engine.clone(), stop.clone()));
    Some(skep_async::spawn(async move {
        loop {
            let accepted = tokio::select! {
                () = stop.cancelled() => return,
                accepted = listener.accept() => accepted,
            };
            let Ok((io, _)) = accepted else { continue };
            skep_async::spawn(connection(metrics.clone(), Box::new(io)));
        }
    }))
}

/// Answers the requests of one connection.
async fn connection(metrics: Metrics, io: Box<dyn Io>) {
    let service = service_fn(move |request: http::Request<_>| {
        let metrics = metrics.clone();
        async move { Ok::<_, Infallible>(answer(&metrics, request.uri().path()).await) }
    });
    let builder = hyper::server::conn::http1::Builder::new();
    // A metrics client may disconnect at any time.
    let _ = builder.serve_connection(TokioIo::new(io), service).await;
}

/// Events since metrics are served: there is one such server in a process.
static EVENTS: AtomicU64 = AtomicU64::new(0);

async fn count_events(engine: Engine, stop: CancellationToken) {
    let (_, mut events) = engine.events().subscribe();
    loop {
        let event = tokio::select! {
            () = stop.cancelled() => return,
            event = events.recv() => event,
        };
        let count = match event {
            Ok(_) => 1,
            Err(RecvError::Lagged(missed)) => missed,
            Err(RecvError::Closed) => return,
        };
        EVENTS.fetch_add(count, Ordering::Relaxed);
    }
}

async fn answer(metrics: &Metrics, path: &str) -> Response<Full<Bytes>> {
    if path != "/metrics" {
        let mut response = Response::new(Full::new(Bytes::from_static(b"404 page not found\n")));
        *response.status_mut() = StatusCode::NOT_FOUND;
        return response;
    }
    let mut response = Response::new(Full::new(metrics.text().await.into()));
    let kind = http::HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    response
        .headers_mut()
        .insert(http::header::CONTENT_TYPE, kind);
    response
}

impl Metrics {
    /// What `/metrics` answers.
    pub async fn text(&self) -> String {
        let mut all = host::families(self).await;
        all.extend(swarm(&self.swarm).await);
        // Metrics without a value are omitted.
        all.retain(|family| !family.get_metric().is_empty());
        let text = TextEncoder::new().encode_to_string(&all);
        let mut text = text.unwrap_or_else(|error| {
            tracing::error!(%error, "writing metrics failed");
            String::new()
        });
        let socket = self.engine.config().exec_root.join(skep_proxy::SOCKET);
        let names = skep_async::spawn_blocking(move || names(&socket)).await;
        text.push_str(&names.unwrap_or_default());
        text
    }
}

/// Metrics of the reverse proxy. There are none where it does not run.
fn names(socket: &Path) -> String {
    let asked = skep_proxy::Control::connect(socket)
        .and_then(|mut proxy| proxy.send(&skep_proxy::Command::Metrics));
    match asked {
        Ok(skep_proxy::Reply::Metrics(text)) => text,
        _ => String::new(),
    }
}

/// Metrics of the swarm: of this node, and of the manager in it.
async fn swarm(node: &SwarmNode) -> Vec<MetricFamily> {
    let (info, problems) = tokio::join!(node.info(), node.problems());
    let swarm = info.cluster.as_ref().map_or("", |c| c.id.as_str());
    let labels = [("node_id", info.node_id.as_str()), ("swarm_id", swarm)];
    let is_member = !info.node_id.is_empty();
    let mut all = vec![
        metrics::info(
            "swarm_node_info",
            "This node in its swarm",
            is_member.then_some(labels.as_slice()),
        ),
        metrics::gauge(
            "swarm_node_manager",
            "Whether this node is a manager",
            f64::from(u8::from(info.control_available)),
        ),
    ];
    all.extend(problems.as_deref().map(problem_counts));
    all.extend(node.metrics());
    all.extend(node.view().map(|it| skep_proxy_leader::metrics(&it)));
    all
}

fn problem_counts(problems: &[Problem]) -> MetricFamily {
    let count = |check| {
        let bad = problems
            .iter()
            .filter(|it| it.needs_operator() && it.check == check);
        (check, bad.fold(0.0, |count, _| count + 1.0))
    };
    let help = "Problems of the swarm that need an operator";
    metrics::gauge_by("skep_problems", help, "check", CHECKS.map(count))
}
