//! Refuses a second host with the identity of a node that is connected, such as a cloned virtual machine. The two
//! would take the session from each other, and the node's tasks would be replaced each time.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use skep_objects::problems::CLONED_NODE;
use skep_objects::swarmkit::Node;
use skep_objects::swarmkit::node_status::State;
use tokio::time::{Instant, sleep};
use tonic::Status;
use tracing::debug;

use super::Dispatcher;

/// How long after its last attempt a clone is reported. Agents try again within 8 s.
const REPORT_TIME: Duration = Duration::from_secs(20);
const CHECK_PERIOD: Duration = Duration::from_secs(5);

/// By node: when its clone was last refused, and the clone's address.
#[derive(Debug, Default)]
pub struct Clones(Mutex<HashMap<String, (Instant, String)>>);

impl Dispatcher {
    /// A node whose address has changed offers its session, or its old connection is silent.
    pub(super) fn refuse_clone(
        self: &Arc<Self>,
        node: &Node,
        address: &str,
        offered: &str,
    ) -> Result<(), Status> {
        let now = Instant::now();
        let known = node.status.as_ref().map_or("", |status| &status.addr);
        if address.is_empty()
            || address == known
            || !self.sessions().is_in_use(&node.id, offered, now)
        {
            return Ok(());
        }
        let attempt = (now, address.to_owned());
        if self
            .clones
            .0
            .lock()
            .insert(node.id.clone(), attempt)
            .is_none()
        {
            let report = Arc::clone(self).report_clone(node.id.clone(), now);
            self.tasks
                .spawn(self.stop.clone().run_until_cancelled_owned(report));
        }
        Err(Status::already_exists(format!(
            "node {} is already connected from {known}. If this host is a clone of that one, run \
             `docker swarm leave --force` here and join again",
            node.id
        )))
    }

    /// Keeps the clone in the node's status for as long as it calls. A single attempt may be a race with a restart.
    async fn report_clone(self: Arc<Self>, node: String, first: Instant) {
        loop {
            sleep(CHECK_PERIOD).await;
            let last = self.clones.0.lock().get(&node).cloned();
            let last = last.filter(|(at, _)| at.elapsed() < REPORT_TIME);
            let repeated = last.as_ref().filter(|(at, _)| *at > first);
            let message = repeated.map(|(_, address)| format!("{CLONED_NODE} {address}"));
            let change = |node: &mut Node| {
                if let Some(status) = node.status.as_mut().filter(|it| it.state() == State::Ready) {
                    status.message = message.unwrap_or_default();
                }
            };
            let written = self
                .store
                .update(|tx| tx.edit_node(&node, change).map(drop))
                .await;
            if let Err(error) = &written {
                debug!(%error, node.id = node, "storing the report of a cloned node failed");
            }
            if last.is_none() && (written.is_ok() || self.store.view().node(&node).is_none()) {
                self.clones.0.lock().remove(&node);
                return;
            }
        }
    }
}
