//! Plugs the feature into the agent.

use std::sync::Arc;

use skep_agent::{ManagerSession, NodeService, ServiceContext};
use skep_async_trait::async_trait;
use skep_rpc::{NodeProtocol, NodeStream};
use skep_supervisor::StatusHandle;
use tokio::sync::Semaphore;
use tonic::Status;

use crate::context::Context;
use crate::watches::Watches;
use crate::{session, target};

/// More would only share the same disk and link, and lengthen the last rounds.
const CONCURRENT_COPIES: usize = 2;

/// Starts the node service.
pub fn start(agent: &ServiceContext<'_>, status: StatusHandle) -> Arc<dyn NodeService> {
    let context = Arc::new(Context {
        engine: agent.engine.clone(),
        executor: Arc::clone(agent.executor),
        identity: agent.identity.clone(),
        addr: agent.port.addr(),
        runtime: tokio::runtime::Handle::current(),
        status,
        stop: Default::default(),
        assignments: Default::default(),
        progress: Default::default(),
        watches: Watches::new(agent.engine),
        copies: Semaphore::new(CONCURRENT_COPIES),
        renaming: Default::default(),
        reported: Default::default(),
    });
    target::remove_leftovers(&context);
    context
}

#[async_trait]
impl NodeService for Context {
    async fn run_session(self: Arc<Self>, session: &ManagerSession) -> Status {
        let Err(status) = session::run(&self, session).await;
        status
    }

    fn accepts(&self, stream: &NodeStream) -> bool {
        NodeProtocol::of(stream) == NodeProtocol::Move
    }

    async fn serve(self: Arc<Self>, stream: NodeStream, node: String) {
        target::serve(self, stream, node).await;
    }

    async fn stop(&self) {
        self.stop.cancel();
        self.watches.assign(&Default::default());
    }
}
