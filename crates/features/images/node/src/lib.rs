//! This node's side of peer-to-peer image distribution: it serves its own content, and fetches that of other nodes.
//!
//! - `service`: answers nodes by the distribution API, and asks the managers who may have what.
//! - `report`: tells the managers what is here.
//! - `neighbours`: asks them who has what, for pulls of this host.
//! - `leader`: repeats such requests during an election.
//! - `gc`: removes images that tasks no longer need.

mod gc;
mod leader;
mod neighbours;
mod report;
mod service;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use skep_agent::{ManagerSession, NodePort, NodeService, ServiceContext};
use skep_async_trait::async_trait;
use skep_image::Images;
use skep_registry::Registry;
use skep_rpc::{NodeIdentity, NodeProtocol, NodeStream};
use skep_supervisor::StatusHandle;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tonic::transport::Channel;

/// Serves this host's content, and finds what it lacks.
struct ImageExchange {
    images: Images,
    collects_garbage: bool,
    identity: NodeIdentity,
    port: Arc<NodePort>,
    registry: Registry,
    /// What was pushed to this node's own registry, and copies of others.
    pushed: Registry,
    /// The client for the managers, while there is a session and they support image distribution.
    managers: watch::Sender<Option<Channel>>,
    /// When the last session ended, or this service started.
    session_ended: Mutex<Instant>,
    /// Whether the managers run dockerd, which leaves each node's images to the node.
    is_dockerd: AtomicBool,
    /// The last image change that was reported to the managers.
    told: watch::Sender<u64>,
    /// A caller waits until the managers are notified.
    hurry: Notify,
    /// Nodes that were admitted lately, by the images that they came for.
    admitted: Mutex<BTreeMap<(String, Vec<String>), Instant>>,
    status: StatusHandle,
}

/// Starts the node service, and has this host's pulls ask other nodes.
pub fn start(context: &ServiceContext<'_>, status: StatusHandle) -> Arc<dyn NodeService> {
    let images = context.engine.images().clone();
    let exchange = Arc::new(ImageExchange {
        registry: Registry::new(images.clone()),
        pushed: Registry::of_repositories(images.clone()),
        images,
        collects_garbage: context.engine.config().image_gc,
        identity: context.identity.clone(),
        port: Arc::clone(context.port),
        managers: watch::Sender::new(None),
        session_ended: Mutex::new(Instant::now()),
        is_dockerd: AtomicBool::new(false),
        told: watch::Sender::new(0),
        hurry: Notify::new(),
        admitted: Mutex::default(),
        status,
    });
    exchange.images.set_neighbours(Some(exchange.clone()));
    exchange
}

#[async_trait]
impl NodeService for ImageExchange {
    async fn run_session(self: Arc<Self>, session: &ManagerSession) -> tonic::Status {
        tokio::select! {
            status = self.attend(session) => status,
            never = gc::run(&self.images, session), if self.collects_garbage => match never {},
        }
    }

    fn accepts(&self, stream: &NodeStream) -> bool {
        NodeProtocol::of(stream) == NodeProtocol::Http
    }

    async fn serve(self: Arc<Self>, stream: NodeStream, node: String) {
        self.serve_http(stream, node).await;
    }

    async fn stop(&self) {
        self.images.set_neighbours(None);
    }
}

/// The bytes of a digest by SHA-256, as the managers know parts of images.
fn part_of(digest: &str) -> Option<Vec<u8>> {
    let hex = digest.strip_prefix("sha256:")?;
    hex::decode(hex).ok()
}
