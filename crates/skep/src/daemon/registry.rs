//! Listens for the clients of the swarm's registry. Other managers may listen too, and all answer the same.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use http::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use skep_api::upload::Upload;
use skep_client::Io;
use skep_dashboard::{ApiAuth, Team};
use skep_distribution::{RegistryEndpoint, RegistryReplicas, SwarmTags};
use skep_node::SwarmNode;
use skep_registry::Registry;
use tokio_util::sync::CancellationToken;

use super::https::{self, Security};
use super::tls::TlsError;
use crate::http::{Api, server};
use crate::settings::config::{Config, OwnRegistryConfig};

/// How often a node checks whether it has become a manager, and whether a port is free again.
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// How long a client may take to send the head of a request.
const REQUEST_HEAD_TIMEOUT: Duration = Duration::from_secs(20);

/// Why there can be no registry.
#[derive(Debug, thiserror::Error)]
pub enum OwnRegistryError {
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("listen on {0}: {1}")]
    Listen(SocketAddr, io::Error),
}

/// Serves it in the background until `stop`, if the settings ask for it.
pub async fn spawn(
    config: &Config,
    api: &Arc<Api>,
    node: &SwarmNode,
    stop: CancellationToken,
) -> Result<(), OwnRegistryError> {
    let Some(settings) = config.registry.clone() else {
        return Ok(());
    };
    let address = settings.address;
    // What cannot be served is reported now.
    let listener = https::listen(address).await;
    drop(listener.map_err(|error| OwnRegistryError::Listen(address, error))?);
    let security = match settings.certificate.clone() {
        Some(files) => Security::of_files(files, &config.tls)?,
        None if settings.is_plain => Security::None,
        None => Security::Node {
            node: node.clone(),
            address,
            knows_nodes: true,
        },
    };
    let client = server::client(api);
    let images = api.images().clone();
    let replicas =
        RegistryReplicas::new(images, node.clone(), client.another(), settings.copies - 1);
    let replicas = Arc::new(replicas);
    let team = Arc::new(Team::new(client));
    let tags = Arc::new(SwarmTags::new(node.clone()));
    let service = Arc::new(RegistryEndpoint::new(
        node.clone(),
        Registry::of_swarm(api.images().clone(), tags.clone()),
        ApiAuth::new(team.clone()),
        replicas.clone(),
    ));
    let (api, node) = (api.clone(), node.clone());
    let data_root = config.engine.data_root.clone();
    skep_async::spawn(stop.clone().run_until_cancelled_owned(async move {
        // Only managers know the swarm's users.
        while api.manager().is_err() {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        api.images().set_registry(names(address, &node), tags);
        let status = api.facts.supervisor.register("registry replication");
        let replicate = || replicas.keep(&data_root, &status).map(Ok);
        tokio::join!(
            keep_serving(&settings, &security, &service),
            skep_supervisor::supervise(&status, &stop, replicate),
            team.follow_changes()
        )
    }));
    Ok(())
}

/// How images name the registry of this host.
fn names(address: SocketAddr, node: &SwarmNode) -> Vec<String> {
    let own = https::names(node, address).into_iter();
    let named = own.map(|name| match name.contains(':') {
        true => format!("[{name}]:{}", address.port()),
        false => format!("{name}:{}", address.port()),
    });
    named.collect()
}

/// Serves it again when listening has failed.
async fn keep_serving(
    settings: &OwnRegistryConfig,
    security: &Security,
    service: &Arc<RegistryEndpoint>,
) {
    loop {
        match https::listen(settings.address).await {
            Ok(listener) => {
                let (scheme, address) = (security.scheme(), settings.address);
                tracing::info!(addr = %format_args!("{scheme}://{address}/"), "registry is served");
                let service = service.clone();
                let answer = move |io, client| connection(service.clone(), io, client);
                security.serve(listener, answer).await;
            }
            Err(error) => tracing::error!(%error, "starting the registry failed, retrying"),
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Answers the requests of one connection.
async fn connection(service: Arc<RegistryEndpoint>, io: Box<dyn Io>, client: https::Client) {
    let client = Arc::new(client);
    let answer = service_fn(move |request: Request<Incoming>| {
        let (service, client) = (service.clone(), client.clone());
        let (head, body) = request.into_parts();
        let body = Upload::new(body, &head.headers);
        let request = Request::from_parts(head, body);
        async move {
            let response = service.answer(request, client.address, client.node.as_deref());
            Ok::<_, std::convert::Infallible>(response.await)
        }
    });
    let mut builder = hyper_util::server::conn::auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(REQUEST_HEAD_TIMEOUT);
    if let Err(error) = builder.serve_connection(TokioIo::new(io), answer).await {
        tracing::debug!(%error, "connection to the registry failed");
    }
}
