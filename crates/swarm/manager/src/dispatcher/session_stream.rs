//! The stream of a session. It tells a node about itself and about the managers.

use std::sync::Arc;

use futures::{Stream, stream};
use skep_objects::problems::NO_INGRESS_ADDRESS;
use skep_objects::swarmkit::{Network, Node, NodeStatus, SessionMessage, WeightedPeer};
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Status;
use tracing::debug;

use super::{ClusterInfo, Dispatcher, sessions::Session};

/// The stream of one session.
struct SessionStream {
    dispatcher: Arc<Dispatcher>,
    node_id: String,
    session: Session,
    node: watch::Receiver<Option<Arc<Node>>>,
    cluster: watch::Receiver<Arc<ClusterInfo>>,
    managers: watch::Receiver<Vec<WeightedPeer>>,
    /// The node as it was last sent, without what concerns only managers.
    last_sent: Option<Node>,
    opened: Instant,
    ended: bool,
}

/// Streams session messages: one at once, then one after each change.
pub fn session_stream(
    dispatcher: Arc<Dispatcher>,
    node_id: String,
    session: Session,
) -> impl Stream<Item = Result<SessionMessage, Status>> + Send + 'static {
    let state = SessionStream {
        node: dispatcher.router.follow_node(&node_id),
        cluster: dispatcher.cluster.subscribe(),
        managers: dispatcher.managers.clone(),
        last_sent: None,
        opened: Instant::now(),
        ended: false,
        dispatcher,
        node_id,
        session,
    };
    stream::unfold(state, |mut state| async move {
        if state.ended {
            return None;
        }
        let message = state.next().await;
        state.ended = message.is_err();
        Some((message, state))
    })
}

impl SessionStream {
    async fn next(&mut self) -> Result<SessionMessage, Status> {
        if self.last_sent.is_some() {
            self.changed().await?;
        }
        let node = self.node.borrow_and_update().clone();
        let Some(node) = node else {
            return Err(Status::not_found("node not found"));
        };
        self.last_sent = Some(agent_view(&node));
        let info = self.cluster.borrow_and_update().clone();
        let view = self.dispatcher.store.view();
        let mut managers = self.managers.borrow_and_update().clone();
        if !node.runs_dockerd() {
            discourage_dockerds(&mut managers, &view);
        }
        Ok(SessionMessage {
            session_id: self.session.id.to_string(),
            node: Some(with_warning(&node, &view)),
            managers,
            network_bootstrap_keys: info.keys.clone(),
            root_ca: info.root_ca.clone(),
        })
    }

    /// Waits for a change that concerns the node.
    async fn changed(&mut self) -> Result<(), Status> {
        let stopped = || Status::aborted("dispatcher is stopped");
        loop {
            tokio::select! {
                biased;
                () = self.dispatcher.stop.cancelled() => return Err(stopped()),
                () = self.session.ended.cancelled() => {
                    return Err(Status::invalid_argument("session invalid"));
                }
                changed = self.node.changed() => {
                    changed.map_err(|_| Status::not_found("node not found"))?;
                    let node = self.node.borrow().clone();
                    if node.is_none_or(|node| self.last_sent.as_ref() != Some(&agent_view(&node))) {
                        return Ok(());
                    }
                }
                changed = self.cluster.changed() => return changed.map_err(|_| stopped()),
                changed = self.managers.changed() => return changed.map_err(|_| stopped()),
            }
        }
    }
}

/// The connection or the dispatcher has ended.
impl Drop for SessionStream {
    fn drop(&mut self) {
        let duration = self.opened.elapsed();
        self.session
            .span
            .in_scope(|| debug!(?duration, "connection of the session ended"));
        let mut sessions = self.dispatcher.sessions();
        sessions.disconnected(&self.node_id, &self.session.id, Instant::now());
    }
}

/// Gives the managers that run dockerd a negative weight, because they forward none of skep's own calls to the leader.
fn discourage_dockerds(managers: &mut [WeightedPeer], view: &skep_store::View) {
    for manager in managers {
        let peer = manager.peer.as_ref();
        let node = peer.and_then(|peer| view.node(&peer.node_id));
        if node.is_some_and(|node| node.runs_dockerd()) {
            manager.weight = -manager.weight;
        }
    }
}

/// The node cannot tell a full ingress network from none.
fn with_warning(node: &Node, view: &skep_store::View) -> Node {
    let mut node = node.clone();
    let mut networks = node
        .attachments
        .iter()
        .filter_map(|it| it.network.as_deref());
    let is_ingress = |it: &Network| it.spec.as_ref().is_some_and(|spec| spec.ingress);
    // The swarm's networks are searched only for a node without an ingress address.
    if !networks.clone().any(is_ingress)
        && let Some(ingress) = crate::allocator::ingress_network(view)
        && ingress.ipam.is_some()
        && !networks.any(|it| it.id == ingress.id)
    {
        NO_INGRESS_ADDRESS.clone_into(&mut node.status.get_or_insert_default().message);
    }
    node
}

/// The node without its own report.
fn agent_view(node: &Node) -> Node {
    Node {
        meta: None,
        status: None::<NodeStatus>,
        description: None,
        ..node.clone()
    }
}
