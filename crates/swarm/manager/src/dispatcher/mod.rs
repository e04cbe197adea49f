//! The dispatcher: it sends tasks to the nodes and receives their reports. It runs on the leader
//! only.
//!
//! - [`sessions`]: which nodes have a session, and which are down. [`hosts`]: whether the host of a
//!   silent node is there. [`known_hosts`]: the same after an election. [`clones`]: two hosts with one identity.
//!   [`outdated`]: nodes whose skep is too old.
//! - [`router`]: follows the store once for all nodes, and passes each event on to the streams of
//!   the nodes concerned.
//! - [`assignment_set`], [`assignments`]: a node's tasks and what they need.
//! - [`session_stream`]: what a node hears about itself and the managers.
//! - [`statuses`]: the nodes' reports, written in batches. [`limits`]: how large a report may be.
//! - [`server`]: SwarmKit's Dispatcher service. [`heartbeats`]: skep's stream of heartbeats.

pub mod assignment_set;
pub mod assignments;
mod clones;
mod heartbeats;
pub mod hosts;
pub mod known_hosts;
pub mod limits;
pub mod liveness;
mod outdated;
pub mod router;
mod secret_drivers;
pub mod server;
pub mod session_stream;
pub mod sessions;
pub mod statuses;
pub mod timing;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use skep_async::boxed;
use skep_objects::swarmkit::{Cluster, EncryptionKey, WeightedPeer};
use skep_plugin::Plugins;
use skep_store::{Store, View};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use hosts::Hosts;
use router::Router;
use sessions::Sessions;
use statuses::StatusWriter;
use timing::Timing;

/// The part of the cluster object that every node receives.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ClusterInfo {
    /// Keys for the gossip and for encrypted networks.
    pub keys: Vec<EncryptionKey>,
    /// The root bundle that nodes trust.
    pub root_ca: Vec<u8>,
}

impl ClusterInfo {
    fn of(cluster: Option<&Cluster>) -> Self {
        let Some(cluster) = cluster else {
            return Self::default();
        };
        let root = cluster.root_ca.as_ref();
        Self {
            keys: cluster.network_bootstrap_keys.clone(),
            root_ca: root.map(|root| root.ca_cert.clone()).unwrap_or_default(),
        }
    }
}

/// The dispatcher of a leader.
#[derive(Debug)]
pub struct Dispatcher {
    store: Store,
    /// The manager that it runs on. The dispatcher writes this id into every status that it
    /// applies.
    pub(crate) node_id: String,
    hosts: Arc<dyn Hosts>,
    restarts: Box<dyn liveness::Restarts>,
    /// Drivers of secrets are among them.
    plugins: Plugins,
    sessions: Mutex<Sessions>,
    /// Signals that the earliest deadline of a session may have changed.
    rearm: Notify,
    outdated_node_called: Notify,
    router: Router,
    cluster: watch::Sender<Arc<ClusterInfo>>,
    managers: watch::Receiver<Vec<WeightedPeer>>,
    statuses: StatusWriter,
    clones: clones::Clones,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Dispatcher {
    /// Starts the dispatcher. `managers` is the list that nodes receive. `takeover` is given if
    /// another manager led until now.
    pub fn spawn(
        store: Store,
        node_id: String,
        managers: watch::Receiver<Vec<WeightedPeer>>,
        hosts: Arc<dyn Hosts>,
        restarts: Box<dyn liveness::Restarts>,
        plugins: Plugins,
        takeover: Option<Arc<known_hosts::KnownHosts>>,
    ) -> Arc<Self> {
        let (view, watch) = store.watch();
        let mut sessions = known_nodes(&view, &node_id, Instant::now());
        if takeover.is_some() {
            sessions.take_over();
        }
        let dispatcher = Arc::new(Self {
            sessions: Mutex::new(sessions),
            rearm: Notify::new(),
            outdated_node_called: Notify::new(),
            router: Router::new(view.clone()),
            cluster: watch::Sender::new(Arc::new(ClusterInfo::of(
                view.the_cluster().map(|c| &**c),
            ))),
            managers,
            statuses: StatusWriter::default(),
            clones: clones::Clones::default(),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
            store,
            node_id,
            hosts,
            restarts,
            plugins,
        });
        let stop = &dispatcher.stop;
        let tasks = &dispatcher.tasks;
        tasks.spawn(boxed(
            stop.clone()
                .run_until_cancelled_owned(router::run(dispatcher.clone(), watch)),
        ));
        tasks.spawn(boxed(
            stop.clone()
                .run_until_cancelled_owned(liveness::run(dispatcher.clone())),
        ));
        tasks.spawn(boxed(
            stop.clone()
                .run_until_cancelled_owned(statuses::run(dispatcher.clone())),
        ));
        tasks.spawn(boxed(stop.clone().run_until_cancelled_owned(
            outdated::probe_hosts(dispatcher.clone()),
        )));
        if let Some(known) = takeover {
            let probes = known_hosts::probe_all(dispatcher.clone(), known);
            tasks.spawn(boxed(stop.clone().run_until_cancelled_owned(probes)));
        }
        dispatcher
    }

    /// Ends every session and stream.
    pub async fn stop(&self) {
        self.stop.cancel();
        self.sessions().end_all();
        self.tasks.close();
        self.tasks.wait().await;
    }

    fn sessions(&self) -> MutexGuard<'_, Sessions> {
        self.sessions.lock()
    }
}

/// The sessions that a new leader expects. Nodes that the previous leader was in touch with get
/// time to connect.
fn known_nodes(view: &View, own: &str, now: Instant) -> Sessions {
    use skep_objects::swarmkit::node_status::State;
    let timing = Timing::of(view.the_cluster().map(|cluster| &**cluster));
    let mut sessions = Sessions::new(timing, own);
    for node in view.nodes() {
        match node.status.as_ref().map(|status| status.state()) {
            // The node has never connected.
            None => {}
            Some(State::Down) => sessions.expect(&node.id, true, now),
            Some(State::Unknown | State::Ready | State::Disconnected) => {
                sessions.expect(&node.id, false, now);
            }
        }
    }
    sessions
}
