//! This node's part in the exchange of images: it hands on what it has, and gets what others have.
//!
//! - `port`: the TCP port on which other nodes come, and dockerd's gossip too.
//! - `service`: answers nodes by the distribution API, and asks the managers who may have what.
//! - `report`: tells the managers what is here.
//! - `neighbours`: asks them who has what, for pulls of this host.

mod neighbours;
mod port;
mod report;
mod service;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use skep_image::Images;
use skep_registry::Registry;
use skep_rpc::NodeIdentity;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tonic::transport::Channel;

pub(crate) use port::NodePort;
pub use port::PORT;

/// Hands on what this host has, and finds what it lacks.
pub(crate) struct ImageExchange {
    images: Images,
    identity: NodeIdentity,
    port: Arc<NodePort>,
    registry: Registry,
    /// What was pushed to this node's own registry, and copies of others.
    pushed: Registry,
    /// The way to the managers, while there is a session and they know of images.
    managers: watch::Sender<Option<Channel>>,
    /// Whether the managers run dockerd, which leaves each node's images to the node.
    is_dockerd: AtomicBool,
    /// Up to which change of the images the managers were told.
    told: watch::Sender<u64>,
    /// Somebody waits until the managers are told.
    hurry: Notify,
    /// Nodes that were admitted lately, by the images that they came for.
    admitted: Mutex<BTreeMap<(String, Vec<String>), Instant>>,
}

/// The exchange as the agent runs it.
pub(crate) struct ExchangeTask {
    pub port: Arc<NodePort>,
    /// None on a machine without images: tests have such.
    pub exchange: Option<Arc<ImageExchange>>,
    serving: JoinHandle<()>,
}

impl std::fmt::Debug for ExchangeTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ExchangeTask")
    }
}

impl ExchangeTask {
    /// Begins to serve, and has this host's pulls ask other nodes.
    pub fn spawn(images: Option<Images>, identity: &NodeIdentity, port: NodePort) -> Self {
        let port = Arc::new(port);
        let exchange = images.map(|images| {
            Arc::new(ImageExchange {
                registry: Registry::new(images.clone()),
                pushed: Registry::of_repositories(images.clone()),
                images,
                identity: identity.clone(),
                port: Arc::clone(&port),
                managers: watch::Sender::new(None),
                is_dockerd: AtomicBool::new(false),
                told: watch::Sender::new(0),
                hurry: Notify::new(),
                admitted: Mutex::default(),
            })
        });
        if let Some(exchange) = &exchange {
            exchange.images.set_neighbours(Some(exchange.clone()));
        }
        let serving = tokio::spawn(Arc::clone(&port).run(exchange.clone()));
        Self {
            port,
            exchange,
            serving,
        }
    }

    /// Ends it. Connections of other nodes break off, and they go on elsewhere.
    pub async fn stop(self) {
        if let Some(exchange) = &self.exchange {
            exchange.images.set_neighbours(None);
        }
        self.serving.abort();
        let _ = self.serving.await;
    }
}

/// The bytes of a digest by SHA-256, as the managers know parts of images.
fn part_of(digest: &str) -> Option<Vec<u8>> {
    let hex = digest.strip_prefix("sha256:")?;
    hex::decode(hex).ok()
}
