//! Probes the host of a silent node, to tell a daemon that is slow or restarting from a host that is gone.
//!
//! This applies only to hosts that responded while their node was healthy: a firewall may drop the probe.

use std::{fmt::Debug, sync::Arc, time::Duration};

use skep_async_trait::async_trait;
use skep_rpc::NodeDialer;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::debug;

use super::{Dispatcher, sessions::Session};

/// For the host of a node that is being upgraded.
const RESTART_PROBE_TIMEOUT: Duration = Duration::from_secs(3);
const RESTART_PROBE_PAUSE: Duration = Duration::from_millis(500);
const PATH_PROBE_PAUSE: Duration = Duration::from_millis(500);

/// Reaches the hosts of nodes.
#[async_trait]
pub trait Hosts: Debug + Send + Sync {
    /// Whether the kernel of this node answers within this time. The address may have a port.
    async fn answers(&self, node: &str, address: &str, within: Duration) -> bool;

    /// Waits briefly until it is known how a new node is reached.
    async fn settle(&self, _node: &str) {}

    /// Returns when a host that has never answered is worth another probe. By default that is never.
    async fn await_path(&self, _node: &str) {
        std::future::pending().await
    }
}

#[async_trait]
impl Hosts for NodeDialer {
    async fn answers(&self, node: &str, address: &str, within: Duration) -> bool {
        self.host_answers(node, address, within).await == Some(true)
    }

    async fn settle(&self, node: &str) {
        NodeDialer::settle(self, Some(node)).await;
    }

    /// No firewall drops probes inside the tunnel, but a new node has no path yet.
    async fn await_path(&self, node: &str) {
        self.await_route(node).await;
        sleep(PATH_PROBE_PAUSE).await;
    }
}

/// Watches the host of a node for as long as the session lasts.
pub async fn watch(dispatcher: Arc<Dispatcher>, node: String, address: String, session: Session) {
    let id = &*session.id;
    let mut heard = None;
    loop {
        let Some((called, timing)) = dispatcher.sessions().last_call(&node, id) else {
            return;
        };
        let Some(probe) = timing.probe else {
            sleep(timing.grace).await;
            continue;
        };
        // The first probe is sent at once: it shows whether this host responds at all.
        let due = heard.map(|heard: Instant| heard.max(called) + probe.after);
        if let Some(due) = due
            && due > Instant::now()
        {
            // A heartbeat replaces the timer, so that it never wakes the leader for a healthy node.
            let _ = timeout_at(due, session.heard.notified()).await;
            continue;
        }
        let asked = Instant::now();
        if dispatcher
            .hosts
            .answers(&node, &address, probe.timeout)
            .await
        {
            dispatcher.sessions().host_answers(&node, id);
            heard = Some(Instant::now());
        } else if heard.is_none() {
            dispatcher.hosts.await_path(&node).await;
        } else {
            debug!("host of an unresponsive node is unreachable");
            let now = Instant::now();
            dispatcher.sessions().host_is_absent(&node, id, asked, now);
            dispatcher.rearm.notify_one();
            // If the node sent a message meanwhile, it is probed again after its next silence.
            heard = Some(now);
        }
    }
}

/// Returns when the host of a node has answered, and then no longer does. The node needs no session.
pub async fn await_loss(dispatcher: Arc<Dispatcher>, node: String) {
    let status = dispatcher
        .store
        .view()
        .node(&node)
        .and_then(|it| it.status.clone());
    let (address, mut has_answered) = (status.unwrap_or_default().addr, false);
    loop {
        if dispatcher
            .hosts
            .answers(&node, &address, RESTART_PROBE_TIMEOUT)
            .await
        {
            has_answered = true;
        } else if has_answered {
            return;
        }
        sleep(RESTART_PROBE_PAUSE).await;
    }
}
