//! Connects managers with the engines of other nodes, and stores the load and health that the nodes report.
//!
//! Every skep agent keeps a stream open here. To reach a node's engine, a caller has the leader ask the node
//! to open a tunnel, and gets its other end. A manager can already run any container on any node, so this
//! grants it no new privilege.

mod health;
mod object_reports;
mod server;
mod tunnel_io;

pub(crate) use object_reports::ObjectCauses;
pub use server::EnginesServer;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use skep_grpc::Streaming;
use skep_objects::problems::Problem;
use skep_objects::skep_v1::{EngineRequest, HostLoad, NodeLoad, TunnelPart};
use skep_store::View;
use tokio::sync::{mpsc, oneshot};
use tonic::Status;

use self::health::NodeHealth;

/// How long a node may take to open a tunnel.
const TUNNEL_OPEN_TIMEOUT: Duration = Duration::from_secs(5);

type RequestStream = mpsc::UnboundedSender<Result<EngineRequest, Status>>;

/// The end of a tunnel that a node has opened.
#[derive(Debug)]
struct NodeEnd {
    from_node: Streaming<TunnelPart>,
    to_node: mpsc::Sender<Result<TunnelPart, Status>>,
}

/// The nodes that wait for requests, and the tunnels that are pending.
#[derive(Debug, Default)]
pub struct Engines(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The number distinguishes a stream from the node's previous one.
    attendants: BTreeMap<String, (u64, RequestStream)>,
    loads: BTreeMap<String, HostLoad>,
    health: NodeHealth,
    /// Requests by their number, with the node that has to answer.
    awaited: BTreeMap<u64, (String, oneshot::Sender<NodeEnd>)>,
    last: u64,
}

impl Engines {
    /// Creates the state without any nodes.
    pub fn new() -> Arc<Self> {
        Arc::default()
    }

    /// Ends every stream of requests.
    pub fn stop(&self) {
        *self.state() = State::default();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    fn attend(&self, node: &str) -> (u64, mpsc::UnboundedReceiver<Result<EngineRequest, Status>>) {
        let (sender, requests) = mpsc::unbounded_channel();
        let mut state = self.state();
        state.last += 1;
        let number = state.last;
        state.attendants.insert(node.to_owned(), (number, sender));
        (number, requests)
    }

    fn leave(&self, node: &str, number: u64) {
        let mut state = self.state();
        let current = state.attendants.get(node);
        if current.is_some_and(|(current, _)| *current == number) {
            state.attendants.remove(node);
            state.loads.remove(node);
        }
    }

    fn note(&self, node: &str, load: HostLoad) {
        let mut state = self.state();
        state.loads.insert(node.to_owned(), load);
        state.health.note_report(node);
    }

    /// The problems that the nodes have reported, and the nodes that no longer report.
    pub(crate) fn problems(&self, view: &View) -> Vec<Problem> {
        self.state().health.problems(view)
    }

    /// What the nodes have reported about tasks, services and volumes.
    pub(crate) fn object_causes(&self, view: &View) -> ObjectCauses {
        self.state().health.object_causes(view)
    }

    /// The last load that each node has reported.
    pub fn loads(&self) -> Vec<NodeLoad> {
        let state = self.state();
        let loads = state.loads.iter().map(|(node, load)| NodeLoad {
            node_id: node.clone(),
            load: Some(load.clone()),
        });
        loads.collect()
    }

    /// Asks a node to open a tunnel, and waits for it.
    async fn open(&self, node: &str) -> Result<NodeEnd, Status> {
        let (sender, opened) = oneshot::channel();
        let id = {
            let mut state = self.state();
            state.last += 1;
            let id = state.last;
            let Some((_, attendant)) = state.attendants.get(node) else {
                return Err(Status::unavailable(format!(
                    "the engine of node {node} cannot be reached through the managers"
                )));
            };
            let request = EngineRequest { id };
            if attendant.send(Ok(request)).is_err() {
                return Err(Status::unavailable(format!(
                    "node {node} is no longer connected"
                )));
            }
            state.awaited.insert(id, (node.to_owned(), sender));
            id
        };
        let opened = tokio::time::timeout(TUNNEL_OPEN_TIMEOUT, opened).await;
        self.state().awaited.remove(&id);
        match opened {
            Ok(Ok(end)) => Ok(end),
            _ => Err(Status::deadline_exceeded(format!(
                "node {node} does not answer"
            ))),
        }
    }

    /// Hands a node's tunnel to the caller that awaits it. Another node cannot answer in its place.
    fn serve(&self, node: &str, id: u64, end: NodeEnd) -> Result<(), Status> {
        let gone = || Status::not_found("no client is waiting for this tunnel");
        let mut state = self.state();
        if state.awaited.get(&id).is_none_or(|(of, _)| of != node) {
            return Err(gone());
        }
        let (_, awaiting) = state.awaited.remove(&id).ok_or_else(gone)?;
        awaiting.send(end).map_err(|_| gone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn who_does_not_attend_cannot_be_asked() {
        let engines = Engines::new();
        let refused = engines.open("n1").await.unwrap_err();
        assert_eq!(refused.code(), tonic::Code::Unavailable);
        let (first, mut requests) = engines.attend("n1");
        let late = engines.open("n1").await.unwrap_err();
        assert_eq!(late.code(), tonic::Code::DeadlineExceeded);
        assert!(requests.recv().await.unwrap().is_ok());
        assert!(engines.state().awaited.is_empty());
        // A stream that was replaced takes nothing away with it.
        let (second, _requests) = engines.attend("n1");
        engines.note("n1", HostLoad::default());
        engines.leave("n1", first);
        assert_eq!(engines.loads().len(), 1);
        engines.leave("n1", second);
        assert!(engines.loads().is_empty());
    }
}
