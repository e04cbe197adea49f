//! How a feature plugs into the agent.

use std::fmt::Debug;
use std::sync::Arc;

use futures::future::join_all;
use skep_async_trait::async_trait;
use skep_engine::Engine;
use skep_objects::skep_v1::EndpointsMessage;
use skep_rpc::{NodeIdentity, NodeStream, Remotes};
use skep_supervisor::{ServiceError, StatusHandle, Supervisor, supervise};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tracing::debug;

use crate::executor::Executor;
use crate::port::NodePort;

/// The part of a feature that runs on every node of a swarm. It starts with the agent, so it also works without
/// managers. Only `run_session` is required.
#[async_trait]
pub trait NodeService: Send + Sync + 'static {
    /// Talks to the managers. It is dropped when the session ends, and called again with backoff when it returns, except
    /// for `Unimplemented`: those managers run dockerd.
    async fn run_session(self: Arc<Self>, session: &ManagerSession) -> Status;

    /// Called when the kernel has a change of the endpoint tables.
    async fn on_endpoints(&self, _message: &EndpointsMessage) {}

    /// Whether a connection of another node is for this service, by its ALPN protocol.
    fn accepts(&self, _stream: &NodeStream) -> bool {
        false
    }

    /// Serves such a connection. `node` is from its verified certificate.
    async fn serve(self: Arc<Self>, _stream: NodeStream, _node: String) {}

    /// The daemon stops, and containers keep running. There may still be a session.
    async fn stop(&self) {}

    /// The node leaves the swarm, and its tasks have ended.
    async fn leave(self: Arc<Self>) {
        self.stop().await;
    }
}

/// Starts a node service.
pub type StartNodeService =
    Arc<dyn Fn(&ServiceContext<'_>, StatusHandle) -> Arc<dyn NodeService> + Send + Sync>;

/// The node services of a daemon, with what `swarm doctor` and the log call them.
#[derive(Clone, Default)]
pub struct NodeServices {
    pub supervisor: Supervisor,
    /// Names and constructors, in the order in which the services stop.
    pub all: Vec<(&'static str, StartNodeService)>,
}

/// What a node service starts with.
pub struct ServiceContext<'a> {
    pub identity: &'a NodeIdentity,
    pub engine: &'a Engine,
    pub executor: &'a Arc<dyn Executor>,
    pub port: &'a Arc<NodePort>,
    pub remotes: &'a Remotes,
}

/// The agent's session with a manager.
#[derive(Debug, Clone)]
pub struct ManagerSession {
    pub channel: Channel,
    pub id: String,
}

/// The services of one agent. A cheap clone.
#[derive(Clone, Default)]
pub(crate) struct RunningServices(Arc<[(Arc<dyn NodeService>, StatusHandle)]>);

impl Debug for NodeServices {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("NodeServices")
    }
}

impl Debug for ServiceContext<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ServiceContext")
    }
}

impl Debug for RunningServices {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("RunningServices")
    }
}

impl RunningServices {
    pub fn start(services: &NodeServices, context: &ServiceContext<'_>) -> Self {
        let started = services.all.iter().map(|(name, start)| {
            let status = services.supervisor.register(name);
            (start(context, status.clone()), status)
        });
        Self(started.collect())
    }

    pub fn iter(&self) -> impl Iterator<Item = &Arc<dyn NodeService>> {
        self.0.iter().map(|(service, _)| service)
    }

    /// Authenticates another node, and passes its connection to the service that it is for.
    pub async fn accept(self, identity: NodeIdentity, stream: TcpStream) {
        match skep_rpc::accept_node(stream, &identity).await {
            Ok((stream, node)) => {
                let service = self.iter().find(|it| it.accepts(&stream)).cloned();
                if let Some(service) = service {
                    service.serve(stream, node).await;
                }
            }
            Err(error) => debug!(%error, "connection of another node refused"),
        }
    }

    /// Runs until it is dropped with the session.
    pub async fn run_session(&self, session: ManagerSession) -> std::convert::Infallible {
        let session = &session;
        let never = &CancellationToken::new();
        let mut all = Vec::new();
        for (service, status) in self.0.iter() {
            all.push(supervise(status, never, move || {
                run_once(service, status, session)
            }));
        }
        join_all(all).await;
        std::future::pending().await
    }
}

async fn run_once(
    service: &Arc<dyn NodeService>,
    status: &StatusHandle,
    session: &ManagerSession,
) -> Result<(), ServiceError> {
    let ended = Arc::clone(service).run_session(session).await;
    if ended.code() == Code::Unimplemented {
        debug!(
            part = status.status().name,
            "manager does not have this feature"
        );
        return Ok(());
    }
    Err(ended.message().into())
}
