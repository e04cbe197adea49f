//! A manager without a port or a quorum, for simulations. The caller runs raft, and starts and ends each term.

use std::sync::{Arc, LazyLock};

use skep_objects::swarmkit::{ClusterSpec, WeightedPeer, node_spec::Availability};
use skep_plugin::Plugins;
use skep_rpc::{NODE_LIFE, NodeIdentity, SigningRoot};
use skep_store::raft::Membership;
use skep_store::{Store, Tx, TxError};
use time::OffsetDateTime;
use tokio::sync::watch;
use tonic::service::{Routes, RoutesBuilder};

use crate::control::{ControlServer, Member, Members};
pub use crate::dispatcher::server::DispatcherServer;
use crate::founding::certify_founder;
pub use crate::leader::Leader;
pub use crate::leader::forced::distrust_state;
use crate::leader::seed::{self, Founder, NewCluster};
use crate::leader::{LeaderParts, MembershipControl};
use crate::service::{LeaderServices, Sessions};

const CLUSTER_ID: &str = "cluster";

/// All simulated managers share one root and one certificate, because nothing authenticates them.
static CERTIFICATES: LazyLock<(SigningRoot, NodeIdentity)> = LazyLock::new(|| {
    let now = OffsetDateTime::now_utc();
    let root = SigningRoot::create(now).expect("a key can be generated");
    let credentials =
        certify_founder(&root, CLUSTER_ID, NODE_LIFE, now).expect("a new root can sign");
    (root, NodeIdentity::new(credentials))
});

/// A manager's services. A node's request needs a [`skep_rpc::Caller`] as an extension. If that has no address, the
/// dispatcher probes no host.
#[derive(Debug, Clone)]
pub struct SimManager {
    pub control: ControlServer,
    pub dispatcher: DispatcherServer,
    /// The gRPC services of features.
    pub routes: Routes,
    store: Store,
    parts: LeaderParts,
    managers: watch::Sender<Vec<WeightedPeer>>,
}

#[derive(Default)]
struct NoMembers(watch::Sender<Membership>);

impl SimManager {
    pub fn new(store: Store, services: LeaderServices) -> Self {
        let parts = LeaderParts::new(services.clone());
        let (mut routes, sessions) = (RoutesBuilder::default(), Sessions(parts.dispatcher.clone()));
        for service in services.iter() {
            service.add_routes(&mut routes, &sessions);
        }
        Self {
            control: ControlServer::new(store.clone(), Arc::new(NoMembers::default()))
                .with_services(services)
                .with_engines(parts.engines.clone()),
            dispatcher: DispatcherServer::new(parts.dispatcher.clone()),
            routes: routes.routes(),
            store,
            parts,
            managers: watch::Sender::default(),
        }
    }

    /// Starts everything that a leader runs, as after an election.
    pub fn lead(&self) -> Leader {
        let leader = Leader::start(
            &self.store,
            &CERTIFICATES.1,
            Arc::new(NoMembers::default()),
            self.managers.subscribe(),
            Some(Arc::default()),
            self.parts.clone(),
            Plugins::default(),
        );
        leader.spawn_services(&self.store, Arc::new(self.control.clone()));
        leader
    }
}

impl Members for NoMembers {
    fn all(&self) -> Vec<Member> {
        Vec::new()
    }

    fn can_remove(&self, _raft_id: u64) -> bool {
        false
    }
}

#[skep_async_trait::async_trait]
impl MembershipControl for NoMembers {
    async fn remove(&self, _raft_id: u64) -> Result<(), String> {
        Err("the members of a simulation are fixed".to_owned())
    }

    fn changes(&self) -> watch::Receiver<Membership> {
        self.0.subscribe()
    }
}

/// Writes the first objects of a swarm. Its manager runs no tasks.
pub fn seed(tx: &mut Tx, spec: ClusterSpec) -> Result<(), TxError> {
    let (root, identity) = &*CERTIFICATES;
    let credentials = identity.current();
    let founder = Founder {
        node_id: identity.node_id(),
        cluster_id: CLUSTER_ID,
        certificate: credentials.certificate().pem(),
        availability: Availability::Drain,
    };
    let new = NewCluster {
        spec,
        root_cert: root.cert_pem().to_vec(),
        root_key: root.key_pem().into_bytes(),
        ..NewCluster::default()
    };
    seed::seed(tx, &founder, Some(&new))
}
