//! This node's endpoint of the swarm's registry: what is pushed to it are images of the swarm, for its users and
//! machines. Other managers may have one too, and all answer the same.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt as _;
use http::{Method, Request, StatusCode, header};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use skep_dashboard::roles::Role;
use skep_dashboard::{ApiAuth, Identity, LoginError, Team};
use skep_distribution::{RegistryReplicas, SwarmTags};
use skep_node::SwarmNode;
use skep_objects::reference::Reference;
use skep_registry::{Access, Action, ErrorCode, Registry, RegistryError, Response};
use tokio_util::sync::CancellationToken;

use super::https::{self, Io, Security};
use super::tls::TlsError;
use crate::http::upload::Upload;
use crate::http::{Api, server};
use crate::settings::config::{Config, OwnRegistryConfig};

/// How often a node looks whether it has become a manager, and whether a port is free again.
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

/// The registry, and who may use it.
struct Service {
    node: SwarmNode,
    registry: Registry,
    auth: ApiAuth,
    copies: RegistryReplicas,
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
    let copies = RegistryReplicas::new(images, node.clone(), client.another(), settings.copies - 1);
    let team = Arc::new(Team::new(client));
    let tags = Arc::new(SwarmTags::new(node.clone()));
    let service = Arc::new(Service {
        node: node.clone(),
        registry: Registry::of_swarm(api.images().clone(), tags.clone()),
        auth: ApiAuth::new(team.clone()),
        copies,
    });
    let (api, node) = (api.clone(), node.clone());
    tokio::spawn(stop.clone().run_until_cancelled_owned(async move {
        // Only managers know the swarm's users.
        while api.manager().is_err() {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        api.images().set_registry(names(address, &node), tags);
        let status = api.facts.supervisor.register("registry replication");
        let replicate = || service.copies.keep(&status).map(Ok);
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
async fn keep_serving(settings: &OwnRegistryConfig, security: &Security, service: &Arc<Service>) {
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
async fn connection(service: Arc<Service>, io: Box<dyn Io>, client: https::Client) {
    let client = Arc::new(client);
    let answer = service_fn(move |request: Request<Incoming>| {
        let (service, client) = (service.clone(), client.clone());
        async move { Ok::<_, std::convert::Infallible>(service.answer(request, &client).await) }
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

impl Service {
    /// Whether it is a node that has not been removed.
    fn is_of_swarm(&self, client: &https::Client) -> bool {
        let Some(id) = &client.node else {
            return false;
        };
        self.node.view().is_ok_and(|view| view.node(id).is_some())
    }

    async fn answer(&self, request: Request<Incoming>, client: &https::Client) -> Response {
        let from = client.address;
        let identity = match self.auth.authenticate(request.headers(), from).await {
            Ok(Some(identity)) => Some(identity),
            // A node of the swarm needs no password to read.
            Ok(None) if self.is_of_swarm(client) => None,
            Ok(None) => return unauthorized("log in first").response(),
            Err(LoginError::Managers(error)) => {
                return RegistryError::new(ErrorCode::Unknown, error.message)
                    .with_status(StatusCode::SERVICE_UNAVAILABLE)
                    .response();
            }
            Err(error @ LoginError::TooManyTries(_)) => {
                return RegistryError::new(ErrorCode::TooManyRequests, error.to_string())
                    .response();
            }
            Err(error) => return unauthorized(&error.to_string()).response(),
        };
        let (head, body) = request.into_parts();
        let body = Upload::new(body, &head.headers);
        let change = match head.method {
            Method::PUT | Method::DELETE if head.uri.path().contains("/manifests/") => {
                Some(format!("{} {}", head.method, head.uri.path()))
            }
            _ => None,
        };
        let request = Request::from_parts(head, body);
        let response = self
            .registry
            .answer(request, &Rights(identity.as_ref()))
            .await;
        if let Some(change) = change {
            self.copies.wake();
            let status = response.status().as_u16();
            let user = identity.map(|identity| identity.name).unwrap_or_default();
            tracing::info!(user, peer = %from, what = change, http.status = status, "registry was changed");
        }
        response
    }
}

/// Clients send name and password to who asks for them so.
fn unauthorized(why: &str) -> RegistryError {
    RegistryError::new(ErrorCode::Unauthorized, why)
        .with_header(header::WWW_AUTHENTICATE, "Basic realm=\"skep\"")
}

/// What a user may do here by their role, or a node of the swarm, which is nobody.
struct Rights<'a>(Option<&'a Identity>);

#[async_trait]
impl Access for Rights<'_> {
    async fn check(&self, action: Action, _: Option<&Reference>) -> Result<(), RegistryError> {
        let needed = match action {
            Action::Pull | Action::List => Role::Viewer,
            Action::Push | Action::Delete => Role::Operator,
        };
        let Some(Identity { name, role }) = self.0 else {
            return match needed {
                Role::Viewer => Ok(()),
                _ => Err(unauthorized("log in to push")),
            };
        };
        match *role >= needed {
            true => Ok(()),
            false => Err(RegistryError::denied(format!(
                "{name} has the {role} role, and pushing requires the operator role"
            ))),
        }
    }
}
