//! Refuses a second host with the identity of a node that is connected, such as a cloned virtual machine. The two
//! would take the session from each other, and the node's tasks would be replaced each time.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use skep_async::boxed;
use skep_objects::problems::CLONED_NODE;
use skep_objects::swarmkit::Node;
use skep_objects::swarmkit::node_status::State;
use tokio::time::{Instant, sleep};
use tonic::Status;
use tracing::debug;

use super::Dispatcher;

/// How long after its last attempt a clone is reported. Agents try again within 8 s.
const REPORT_TIME: Duration = Duration::from_secs(20);
const CONFIRM_TIME: Duration = Duration::from_secs(2);
const CHECK_PERIOD: Duration = Duration::from_secs(5);

/// The refused hosts, by node.
#[derive(Debug, Default)]
pub struct Clones(Mutex<HashMap<String, Refused>>);

#[derive(Debug, Clone)]
struct Refused {
    address: String,
    first: Instant,
    last: Instant,
    /// It has called while the node was connected, for longer than a race with a restart explains. From then on it
    /// is also refused while the node is away.
    is_confirmed: bool,
}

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
        if address.is_empty() || address == known {
            return Ok(());
        }
        let is_in_use = self.sessions().is_in_use(&node.id, offered, now);
        let mut clones = self.clones.0.lock();
        match clones.get_mut(&node.id) {
            Some(clone) if is_in_use || clone.is_confirmed && clone.address == address => {
                clone.is_confirmed |= now >= clone.first + CONFIRM_TIME;
                (clone.address, clone.last) = (address.to_owned(), now);
            }
            None if is_in_use => {
                let clone = Refused {
                    address: address.to_owned(),
                    first: now,
                    last: now,
                    is_confirmed: false,
                };
                clones.insert(node.id.clone(), clone);
                let report = Arc::clone(self).report_clone(node.id.clone());
                self.tasks
                    .spawn(boxed(self.stop.clone().run_until_cancelled_owned(report)));
            }
            _ => return Ok(()),
        }
        Err(Status::already_exists(format!(
            "node {} is already connected from {known}. If this host is a clone of that one, run \
             `docker swarm leave --force` here and join again",
            node.id
        )))
    }

    /// Keeps the clone in the node's status for as long as it calls.
    async fn report_clone(self: Arc<Self>, node: String) {
        loop {
            sleep(CHECK_PERIOD).await;
            let last = self.clones.0.lock().get(&node).cloned();
            let last = last.filter(|clone| clone.last.elapsed() < REPORT_TIME);
            let confirmed = last.as_ref().filter(|clone| clone.is_confirmed);
            let message = confirmed.map(|clone| format!("{CLONED_NODE} {}", clone.address));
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
