//! Refuses the session of a node that runs an outdated skep, without treating the node as lost.
//!
//! Its containers keep running, so their tasks must not be replaced. The node's state is `Unknown`, in which it gets no
//! new task. It is down only when neither its daemon calls nor its host answers.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use skep_objects::capabilities::OUTDATED;
use skep_objects::swarmkit::node_status::State;
use skep_objects::swarmkit::{Node, NodeDescription};
use tokio::time::{Instant, sleep};
use tonic::Status;
use tracing::debug;

use super::Dispatcher;
use crate::node_change::is_down;

/// How long a sign of life counts. A refused agent calls again within 8 s.
const SILENCE_LIMIT: Duration = Duration::from_secs(15);
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
const PROBE_PAUSE: Duration = Duration::from_secs(2);

impl Dispatcher {
    /// Stores why the node is refused, and returns the refusal.
    pub(super) async fn refuse_outdated(
        &self,
        node: &str,
        address: &str,
        description: &NodeDescription,
    ) -> Status {
        self.note_sign_of_life(node);
        let mark = |node: &mut Node| mark_outdated(node, address, description);
        let written = self.store.update(|tx| tx.edit_node(node, mark)).await;
        // The agent's next call repeats the write.
        if let Err(error) = written {
            debug!(%error, node.id = node, "storing the refusal of an outdated node failed");
        }
        self.outdated_node_called.notify_one();
        Status::failed_precondition(format!("this node is refused, because {OUTDATED}"))
    }

    fn note_sign_of_life(&self, node: &str) {
        let now = Instant::now();
        let mut sessions = self.sessions();
        sessions.expect(node, false, now);
        sessions.excuse(node, now + SILENCE_LIMIT);
    }
}

fn mark_outdated(node: &mut Node, address: &str, description: &NodeDescription) {
    node.description = Some(description.clone());
    let status = node.status.get_or_insert_default();
    // The tasks of a node that is down have been replaced already.
    if status.state() != State::Down {
        status.set_state(State::Unknown);
    }
    OUTDATED.clone_into(&mut status.message);
    if !address.is_empty() {
        address.clone_into(&mut status.addr);
    }
}

/// Probes the hosts of outdated nodes, whose daemons may be stopped for their upgrade. Runs as long as the dispatcher.
pub(super) async fn probe_hosts(dispatcher: Arc<Dispatcher>) {
    loop {
        let nodes = outdated_nodes(&dispatcher);
        if nodes.is_empty() {
            dispatcher.outdated_node_called.notified().await;
            continue;
        }
        join_all(nodes.iter().map(|node| probe(&dispatcher, node))).await;
        sleep(PROBE_PAUSE).await;
    }
}

fn outdated_nodes(dispatcher: &Dispatcher) -> Vec<Arc<Node>> {
    let view = dispatcher.store.view();
    let others = view.nodes().filter(|node| node.id != dispatcher.node_id);
    let outdated = others.filter(|node| node.is_outdated() && !is_down(node));
    outdated.cloned().collect()
}

async fn probe(dispatcher: &Dispatcher, node: &Node) {
    let address = node.status.as_ref().map_or("", |status| &status.addr);
    let hosts = &dispatcher.hosts;
    if hosts.answers(&node.id, address, PROBE_TIMEOUT).await {
        dispatcher.note_sign_of_life(&node.id);
    }
}
